package seeded

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const changesPerStep = 16

// tagPattern matches a tag, which has the numbers of the row and of its version.
var tagPattern = regexp.MustCompile(`row-\d+-\d+\.`)

func (t *Table) newTag(row int) string { return fmt.Sprintf("'row-%d-%d.'", row, t.next()) }

// numbersOf returns zeros if there is no tag.
func numbersOf(tag string) (row, version int) {
	_, _ = fmt.Sscanf(tag, "row-%d-%d.", &row, &version)
	return row, version
}

func where(row int) string { return fmt.Sprintf(" WHERE tag LIKE 'row-%d-%%'", row) }

// change returns inserts, updates, changes of keys and deletes. A truncation may precede them.
func (t *Table) change() (sql string) {
	r := t.plan.random
	if t.plan.sendsTruncations() && oneIn(r, 15) {
		sql = "TRUNCATE TABLE " + t.name + ";\n"
		t.live = nil
		t.truncatedAt = t.serial
	}
	for range changesPerStep {
		switch choice := r.IntN(8); {
		case choice < 2 || len(t.live) < snapshotRows/2:
			sql += t.insert()
		case choice < 6:
			sql += t.update(pick(r, t.live...), pick(r, t.values...))
		case choice < 7:
			sql += t.updateKey(pick(r, t.live...), pick(r, t.keys...))
		default:
			i := r.IntN(len(t.live))
			sql += "DELETE FROM " + t.name + where(t.live[i]) + ";\n"
			t.removed = append(t.removed, t.live[i])
			t.live = slices.Delete(t.live, i, i+1)
		}
	}
	return sql
}

func (t *Table) insert() string {
	row := t.next()
	t.live = append(t.live, row)
	values := t.newTag(row)
	for _, c := range t.columns() {
		values += ", " + t.literal(c)
	}
	sql := fmt.Sprintf("INSERT INTO %s (tag, %s) VALUES (%s)", t.name, strings.Join(names(t.columns()), ", "), values)
	return t.plan.dialect.unlessDuplicate(sql) + ";\n"
}

func (t *Table) update(row int, columns ...column) string {
	sql := fmt.Sprintf("UPDATE %s SET tag = %s", t.name, t.newTag(row))
	for _, c := range columns {
		sql += ", " + c.name + " = " + t.literal(c)
	}
	return t.plan.dialect.unlessDuplicate(sql+where(row)) + ";\n"
}

func (t *Table) updateKey(row int, key column) string {
	t.removed = append(t.removed, row)
	columns := []column{key}
	for _, c := range t.values {
		if t.sendsNullIfUnchanged(c.of) {
			columns = append(columns, c)
		}
	}
	return t.update(row, columns...)
}

func (t *Table) literal(c column) string {
	r := t.plan.random
	if !c.required && oneIn(r, 6) {
		return "NULL"
	}
	if !c.of.array {
		return t.scalar(c)
	}
	elements := make([]string, r.IntN(4))
	for i := range elements {
		elements[i] = t.scalar(c)
		if t.plan.sendsNullElements(c.of) && oneIn(r, 8) {
			elements[i] = "NULL"
		}
	}
	return "ARRAY[" + strings.Join(elements, ", ") + "]::" + c.of.name
}

func (t *Table) scalar(c column) string {
	for range 1000 {
		value, isExtreme := strings.CutPrefix(c.of.values(t.plan.random), extremeMark)
		if !t.plan.sends(c.of, value) {
			continue
		}
		if isExtreme || t.plan.lacksDecimal(c.of) {
			t.extreme = append(t.extreme, c.name)
		}
		return expand(c.of.write, quote(value))
	}
	panic(fmt.Sprintf("no value of %s suits %s", c.of.name, t.plan))
}
