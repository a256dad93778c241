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
	seen := map[string]bool{}
	for _, got := range reading.Rows {
		tag := tagOf(got)
		want := unseen[tag]
		_, reason := split(field(got["flotilla"], "error"))
		wrong := t.compareRow(want, got, reason)
		expected := want != nil || t.mayBeDelete(got, tag) || t.history && !seen[tag]
		switch excuse := t.excuse(reading.Warning, tag); {
		case t.history && slices.Contains([]any{"text:d", "text:t"}, field(got["flotilla_change"], "op")):
			continue
		case len(wrong) > 0:
			differences = append(differences, wrong...)
		case !expected && excuse != "":
			tally.addExcused(excuse)
		case !expected:
			differences = append(differences, Difference{"a stale row", fmt.Sprint(got["flotilla_key"], reason), tag})
		case reason != "" && !t.explains(reason):
			differences = append(differences, Difference{"an error row for ordinary values", reason, tag})
		case reason != "":
			tally.addError(t, reason)
		case want != nil:
			tally.addEqual(t, want)
		}
		delete(unseen, tag)
		seen[tag] = got["tag"] != nil
	}
	for _, tag := range slices.Sorted(maps.Keys(unseen)) {
		differences = append(differences, Difference{"a missing row", fmt.Sprint(unseen[tag]["k1"]), tag})
	}
	return differences, nil
}

// mayBeDelete reports whether a row may be the error row of a delete event, which has the old row's tag or none.
func (t *Table) mayBeDelete(got map[string]any, tag string) bool {
	if t.plan.unwrap != "" || got["tag"] != nil || field(got["flotilla"], "error") == nil {
		return false
	}
	row, _ := numbersOf(tag)
	return tag == "" || slices.Contains(t.removed, row)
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

// compareRow lets an error row lack the columns that its error names, or all of them. Its other values must be right.
func (t *Table) compareRow(want, got map[string]any, reason string) (differences []Difference) {
	if want == nil {
		return nil
	}
	tag := fmt.Sprint(want["tag"])
	check := func(what string, c column, value any) {
		if t.plan.equal(c.of, want[c.name], value) && (t.isRetyped(c) || t.plan.hasType(c.of.kind, value)) {
			return
		}
		detail := fmt.Sprintf("%s is %.100q in the database, and %.200q in the table", c.name, fmt.Sprint(want[c.name]),
			fmt.Sprint(value))
		differences = append(differences, Difference{what + c.of.name, detail, tag})
	}
	for _, c := range t.columns() {
		mayLack := got["tag"] == nil || slices.Contains(columnName.FindAllString(reason, -1), c.name)
		if got[c.name] != nil || !mayLack {
			check("a wrong ", c, got[c.name])
		}
	}
	for _, c := range t.keys {
		if key := got["flotilla_key"]; key != nil {
			check("a wrong key of ", c, field(key, c.name))
		}
	}
	_, version := numbersOf(tag)
	for name, at := range t.dropped {
		if version > at && got[name] != nil {
			differences = append(differences, Difference{"a value in a dropped column", name, tag})
		}
	}
	return differences
}
