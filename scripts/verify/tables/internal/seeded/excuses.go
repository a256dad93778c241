package seeded

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// excuse returns the cause of a stale row that the warning names, if the row can have that cause.
func (t *Table) excuse(warning, tag string) string {
	_, version := numbersOf(tag)
	causes := []struct {
		text    string
		applies bool
	}{
		{"have the same key", t.Partitions > 1 && slices.ContainsFunc(t.keys, t.hasSpellings)},
		{"a truncation has removed only the rows of its own partition", t.Partitions > 1 && version <= t.truncatedAt},
		{"timestamps or JSON in several spellings",
			t.plan.format == protobuf && slices.ContainsFunc(t.keys, t.hasSpellings)},
		{"the schema of the keys has changed", slices.ContainsFunc(t.keys, t.isRetyped)},
	}
	_, doubt, _ := strings.Cut(warning, "rows may be out of date")
	for _, cause := range causes {
		if cause.applies && strings.Contains(doubt, cause.text) {
			return cause.text
		}
	}
	return ""
}

func (t *Table) isRetyped(c column) bool { return slices.Contains(t.retyped, c.name) }

// hasSpellings reports whether the records of one key can have different bytes because of this column. A
// floating-point number has two zeros.
func (t *Table) hasSpellings(c column) bool {
	return t.isRetyped(c) || slices.Contains([]kind{instant, zonedClock, document, single, double}, c.of.kind)
}

var (
	largeValueError = regexp.MustCompile(`did not send the unchanged value|may stand for a large value`)
	// columnName matches the names of the generated columns.
	columnName = regexp.MustCompile(`\b([ck]\d+|id|large)\b`)
)

// lacksDecimal reports whether JSON numbers meet a registered schema whose scale is outside its precision.
func (p *Plan) lacksDecimal(of columnType) bool {
	numbers := p.decimalFormat == "NUMERIC" && (p.Latest() || p.format == jsonSchema)
	return numbers && (of.name == "numeric(5,-2)" || of.name == "numeric(3,5)")
}

// explains reports whether the plan gives a cause for an error. An ordinary value must not make an error row.
func (t *Table) explains(reason string) bool {
	if largeValueError.MatchString(reason) {
		return t.plan.dialect == PostgreSQL && !t.fullIdentity
	}
	causes := slices.Concat(t.retyped, t.extreme)
	if t.plan.Latest() { // the latest version lacks them
		causes = slices.AppendSeq(causes, maps.Keys(t.dropped))
	}
	return slices.ContainsFunc(columnName.FindAllString(reason, -1), func(name string) bool {
		return slices.Contains(causes, name)
	})
}
