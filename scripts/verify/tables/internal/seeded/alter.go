package seeded

import (
	"fmt"
	"slices"
)

func (t *Table) alterOne() string {
	return pick(t.plan.random, t.add, t.addWithDefault, t.drop, t.rename, t.move, t.widenValue, t.widenKey)()
}

func (t *Table) alterAndChange() string {
	if oneIn(t.plan.random, 8) { // rare, because most pairs of types leave only error rows
		return t.replace(t.valueType()) + t.change()
	}
	return t.alterOne() + t.change()
}

func (t *Table) alter(format string, args ...any) string {
	clause := fmt.Sprintf(format, args...)
	t.alterations = append(t.alterations, clause)
	return "ALTER TABLE " + t.name + " " + clause + ";\n"
}

// rewrite updates a column in every row. Debezium sends no events for the values that ALTER TABLE changes.
func (t *Table) rewrite(c column) (sql string) {
	for _, row := range t.live {
		sql += t.update(row, c)
	}
	return sql
}

func (t *Table) add() string {
	c := column{name: t.newName(), of: t.valueType()}
	t.values = append(t.values, c)
	return t.alter("ADD %s", c)
}

func (t *Table) addWithDefault() string {
	c := column{t.newName(), t.plan.dialect.typeNamed("integer"), !t.plan.sendsNullDespiteDefault()}
	t.values = append(t.values, c)
	return t.alter("ADD %s DEFAULT 7", c) + t.rewrite(c)
}

func (t *Table) drop() string {
	c := t.values[0]
	t.values = t.values[1:]
	t.dropped[c.name] = t.serial
	return t.alter("DROP %s /* %s */", c.name, c.of.name)
}

func (t *Table) rename() string {
	c := &t.values[t.plan.random.IntN(len(t.values))]
	old := c.name
	t.dropped[old] = t.serial
	c.name = t.newName()
	return t.alter("RENAME COLUMN %s TO %s", old, c.name) + t.rewrite(*c)
}

func (t *Table) move() string { return t.replace(t.values[0].of) }

// replace drops the first column, and adds one with its name at the end.
func (t *Table) replace(of columnType) string {
	c := column{name: t.values[0].name, of: of}
	// MySQL's boolean is an integer in a snapshot, and a boolean if Debezium has read its definition from the log.
	if of.name != t.values[0].of.name || t.plan.dialect == MySQL && of.name == "boolean" {
		t.retyped = append(t.retyped, c.name)
	}
	sql := t.drop()
	delete(t.dropped, c.name)
	t.values = append(t.values, c)
	return sql + t.alter("ADD %s", c) + t.rewrite(c)
}

func (t *Table) widenValue() string { return t.widen(t.values) }

func (t *Table) widenKey() string {
	if slices.ContainsFunc(t.keys, t.plan.hidesScale) {
		return ""
	}
	return t.widen(t.keys)
}

// widen changes the first of the columns that has a wider type, if there is one.
func (t *Table) widen(columns []column) string {
	d := t.plan.dialect
	i := slices.IndexFunc(columns, func(c column) bool { return d.widenings[c.of.name] != "" })
	if i < 0 {
		return ""
	}
	c := &columns[i]
	t.retyped = append(t.retyped, c.name)
	c.of = d.typeNamed(d.widenings[c.of.name])
	return t.alter(d.retype, c.name, c.of.name)
}
