package seeded

import (
	"fmt"
	"slices"
	"testing"
)

func TestFiftySeedsRepeatAndPutEveryTypeIntoAKey(t *testing.T) {
	script := func(p *Plan) string {
		text := fmt.Sprint(p.Connector("registry"))
		for _, table := range p.Tables {
			text += table.Create()
			for _, step := range Steps {
				text += step.Statements(table) + table.Query()
			}
		}
		return text
	}
	for _, d := range []*Dialect{PostgreSQL, MySQL} {
		inKey := map[string]bool{}
		for seed := uint64(1); seed <= 50; seed++ {
			p := NewPlan(d, seed)
			for _, table := range p.Tables {
				inKey[table.keys[0].of.name] = true
			}
			if script(p) != script(NewPlan(d, seed)) {
				t.Errorf("seed %d gives two different scripts", seed)
			}
		}
		if len(inKey) != len(d.types) {
			t.Errorf("%d of %d types are in a key", len(inKey), len(d.types))
		}
	}
}

func TestEqualRejectsNearMisses(t *testing.T) {
	for _, c := range []struct {
		kind               kind
		want, right, wrong any
	}{
		{text, "", "text:", nil},
		{text, nil, nil, "text:"},
		{boolean, "1", "bool:1", "bool:0"},
		{integer, "9007199254740993", "int:9007199254740993", "float:9007199254740992.0"},
		{integer, []any{"1", nil}, []any{"int:1", nil}, []any{"int:1", "int:0"}},
		{integer, []any{}, []any{}, nil},
		{decimal, "1.50", "decimal:1.5", "decimal:1.50000000000000000001"},
		{double, "NaN", "float:nan", "float:0.0"},
		{binary, "61", "bytes:61", "text:YQ=="},
		{bits, "100000010", "bytes:0201", "bytes:0102"},
		{document, `{"a": 9007199254740993}`, `text:{"a":9007199254740993}`, `text:{"a":9007199254740992}`},
		{timestamp, "1000", "timestamp:1000", "timestamptz:1000"},
		{date, "0", "date:0", "int:0"},
		{zonedClock, "07:00:00.5", "text:07:00:00.500Z", "text:07:00:00.5+01:00"},
		{interval, "-1500000", "text:P0Y0M0DT0H0M-1.5S", "text:P0Y0M0DT0H0M1.5S"},
		{figure, "(1,2)", map[string]any{"x": "float:1", "y": "float:2"}, map[string]any{"x": "float:1"}},
	} {
		p, of := new(Plan), columnType{kind: c.kind}
		if !p.equal(of, c.want, c.right) || p.equal(of, c.want, c.wrong) {
			t.Errorf("%v must equal %v, and not %v", c.want, c.right, c.wrong)
		}
	}
}

func TestOnlyAnErrorRowOrTheMatchingWarningExcusesADifference(t *testing.T) {
	type rows = []map[string]any
	row := func(tag, value string) map[string]any { return map[string]any{"tag": "text:" + tag, "c1": value} }
	failed := func(raw string, value any) map[string]any {
		about := map[string]any{"error": "text:field k1", "raw": fmt.Sprintf("bytes:%x", raw)}
		return map[string]any{"c1": value, "flotilla": about}
	}
	partial := func(reason string) map[string]any {
		return map[string]any{"tag": "text:row-1-2.", "flotilla": map[string]any{"error": "text:" + reason}}
	}
	const related = "rows may be out of date: the schema of the keys has changed"
	const unrelated = "rows may be out of date: two offsets have the same key"
	current, stale := row("row-1-2.", "int:5"), row("row-1-1.", "int:4")
	for name, c := range map[string]struct {
		rows       rows
		warning    string
		want       []string
		conclusive bool
	}{
		"equal":              {rows{current}, "", nil, true},
		"twice":              {rows{current, current}, "", []string{"a stale row"}, true},
		"related warning":    {rows{current, stale}, related, nil, false},
		"unrelated warning":  {rows{current, stale}, unrelated, []string{"a stale row"}, true},
		"wrong":              {rows{row("row-1-2.", "int:6")}, related, []string{"a wrong integer"}, false},
		"missing":            {nil, related, []string{"a missing row"}, false},
		"error":              {rows{failed("row-1-1. row-1-2.", nil)}, "", nil, false},
		"error of another":   {rows{failed("row-3-4.", nil)}, "", []string{"a stale row", "a missing row"}, false},
		"needless error":     {rows{partial("field c1")}, "", []string{"an error row for ordinary values"}, false},
		"unnamed null":       {rows{partial("field k1")}, "", []string{"a wrong integer"}, false},
		"error with a value": {rows{failed("row-1-2.", "int:6")}, "", []string{"a wrong integer"}, false},
	} {
		table := &Table{Partitions: 1, plan: new(Plan), retyped: []string{"k1"}, keys: []column{{name: "k1"}},
			values: []column{{name: "c1", of: MySQL.typeNamed("integer")}}}
		tally := NewTally(MySQL)
		differences, err := table.Compare(`{"tag": "row-1-2.", "c1": "5"}`,
			Reading{Rows: c.rows, Warning: c.warning}, tally)
		var causes []string
		for _, d := range differences {
			causes = append(causes, d.Cause)
		}
		if err != nil || !slices.Equal(causes, c.want) || tally.Conclusive() != c.conclusive {
			t.Errorf("%s: got %q, %v, %s; want %q", name, causes, err, tally, c.want)
		}
	}
}
