package seeded

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A Reading is what a user sees of an Iceberg table.
type Reading struct {
	// Rows are as the action serve of engines.py writes them.
	Rows    []map[string]any
	Warning string
	// Restored means that the table's topic is a copy under another name.
	Restored bool
}

// A Difference is one that neither an error row nor a warning tells of.
type Difference struct {
	// Cause is the same for differences of one sort.
	Cause, Detail string
	// Tag occurs in the record that the difference concerns.
	Tag string
}

// Compare checks a reading against the result of Query, and adds its rows to the tally.
func (t *Table) Compare(result string, reading Reading, tally *Tally) (differences []Difference, _ error) {
	unseen := map[string]map[string]any{}
	for line := range strings.Lines(result) {
		var row map[string]any
		if err := json.Unmarshal([]byte(line), &row); err != nil {
			return nil, fmt.Errorf("the database's row %q: %w", line, err)
		}
		unseen[fmt.Sprint(row["tag"])] = row
	}
	for _, got := range reading.Rows {
		tag := tagOf(got)
		want := unseen[tag]
		delete(unseen, tag)
		_, reason := split(field(got["flotilla"], "error"))
		wrong := t.compareRow(want, got, reason != "")
		switch {
		case len(wrong) > 0:
			differences = append(differences, wrong...)
		case want == nil && t.history: // an earlier version
		case reason != "":
			tally.addError(t, reason)
		case want != nil:
			tally.addEqual(t, want)
		case t.excuse(reading) != "":
			tally.addExcused(t.excuse(reading))
		default:
			differences = append(differences, Difference{"a stale row", fmt.Sprint(got["flotilla_key"]), tag})
		}
	}
	for _, tag := range slices.Sorted(maps.Keys(unseen)) {
		differences = append(differences, Difference{"a missing row", fmt.Sprint(unseen[tag]["k1"]), tag})
	}
	return differences, nil
}

// tagOf takes the last tag of an error row's value, because the new row follows the old one in an event.
func tagOf(got map[string]any) string {
	_, tag := split(got["tag"])
	raw, _ := content(field(got["flotilla"], "raw"))
	if tags := tagPattern.FindAll(raw, -1); tag == "" && len(tags) > 0 {
		return string(tags[len(tags)-1])
	}
	return tag
}

// compareRow lets an error row lack values, but the values that it has must be right.
func (t *Table) compareRow(want, got map[string]any, failed bool) (differences []Difference) {
	if want == nil {
		return nil
	}
	for _, c := range t.columns() {
		if failed && got[c.name] == nil || t.plan.equal(c.of, want[c.name], got[c.name]) {
			continue
		}
		detail := fmt.Sprintf("%s is %.200q in the database, and %.300q in the table", c.name, fmt.Sprint(want[c.name]),
			fmt.Sprint(got[c.name]))
		differences = append(differences, Difference{"a wrong " + c.of.name, detail, fmt.Sprint(want["tag"])})
	}
	return differences
}

// excuse returns the cause of stale rows that the warning names, if this table has that cause.
func (t *Table) excuse(reading Reading) string {
	otherSubject := reading.Restored || t.plan.strategy != topicNameStrategy && !t.declaresStrategy
	causes := []struct {
		text    string
		applies bool
	}{
		{"have the same key", t.Partitions > 1},
		{"a truncation has removed only the rows of its own partition", t.Partitions > 1 && t.truncated},
		{"the schema of the keys has changed", t.keyAltered},
		{"the schema of some keys was unknown", t.plan.hasIDs() && otherSubject},
	}
	_, doubt, _ := strings.Cut(reading.Warning, "rows may be out of date")
	for _, cause := range causes {
		if cause.applies && strings.Contains(doubt, cause.text) {
			return cause.text
		}
	}
	return ""
}
