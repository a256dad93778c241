package seeded

import (
	"fmt"
	"slices"
	"strings"
)

const (
	valueColumns = 6
	snapshotRows = 12
)

// A Table is one table of the database with its topic. A method that returns statements also records their effect.
type Table struct {
	Topic      string
	Partitions int32

	plan         *Plan
	name         string
	keys, values []column
	// customKey means that message.key.columns names the key, and that the table has no primary key.
	customKey bool
	// toast makes PostgreSQL store most values of some rows out of line.
	toast, fullIdentity bool
	// history means that the Iceberg table has a row for each change.
	history bool
	// declaresStrategy means that the topic's settings name the strategy of the keys' subject.
	declaresStrategy bool
	partitionBy      string

	// live has the numbers of the rows that may exist. The database skips an insert whose key is taken.
	live []int
	// serial is the last number that a row, a version or a column has taken.
	serial      int
	alterations []string
	// removed has the rows that have been deleted or have changed their key.
	removed []int
	// retyped has the columns whose type has changed, and extreme those that have had an extreme value.
	retyped, extreme []string
	// truncatedAt and the values of dropped are the serial at that time. A renamed column counts as dropped.
	truncatedAt int
	dropped     map[string]int
}

type column struct {
	name     string
	of       columnType
	required bool
}

func (c column) String() string {
	if c.required {
		return c.name + " " + c.of.name + " NOT NULL"
	}
	return c.name + " " + c.of.name
}

func names(columns []column) (list []string) {
	for _, c := range columns {
		list = append(list, c.name)
	}
	return list
}

func newTable(p *Plan, name string, keyType columnType) *Table {
	r, d := p.random, p.dialect
	t := &Table{Topic: p.Name + "." + name, Partitions: pick[int32](r, 1, 1, 3), plan: p, name: name,
		toast: d == PostgreSQL && oneIn(r, 2), dropped: map[string]int{}, declaresStrategy: oneIn(r, 2),
		partitionBy: pick(r, "none", "day(flotilla.timestamp)", "bucket(2, tag)")}
	t.keys = []column{{"k1", p.inKey(keyType), true}}
	if oneIn(r, 2) {
		t.keys = append(t.keys, column{"k2", p.inKey(pick(r, d.types...)), true})
	}
	t.customKey = slices.ContainsFunc(t.keys, func(c column) bool { return c.of.unordered })
	t.fullIdentity = d == PostgreSQL && (t.customKey || oneIn(r, 2))
	if t.customKey || !oneIn(r, 4) {
		id := d.typeNamed("integer")
		if !t.customKey {
			id.values = among("1", "2", "3", "4") // so that many keys differ only in their other columns
		}
		t.keys = append(t.keys, column{"id", id, true})
	}
	for range valueColumns {
		of := t.valueType()
		t.values = append(t.values, column{t.newName(), of, oneIn(r, 5) && !t.sendsNullIfUnchanged(of)})
	}
	if t.toast {
		large := columnType{name: "text", kind: text, values: texts(HexDigits, 2500, 2500).or("short")}
		t.values = append(t.values, column{name: "large", of: large})
	}
	return t
}

func (t *Table) valueType() columnType {
	for {
		of := pick(t.plan.random, t.plan.dialect.types...)
		if !t.needsFullIdentity(of) {
			return of
		}
	}
}

func (t *Table) next() int {
	t.serial++
	return t.serial
}

func (t *Table) newName() string { return fmt.Sprint("c", t.next()) }

func (t *Table) columns() []column { return slices.Concat(t.keys, t.values) }

func (t *Table) String() string {
	return fmt.Sprintf("key %v, %d partitions, TOAST %t, full identity %t, alterations %q", t.keys, t.Partitions,
		t.toast, t.fullIdentity, t.alterations)
}

// Settings returns those of the topic.
func (t *Table) Settings() map[string]string {
	settings := map[string]string{"iceberg.mode": "schema", "iceberg.upsert": fmt.Sprint(!t.history),
		"iceberg.partition.by": t.partitionBy, "iceberg.commit.ms": "500"}
	if t.plan.Latest() {
		settings["iceberg.mode"] = "latest"
	}
	if t.plan.unwrap == "" {
		settings["iceberg.envelope"] = "debezium"
	}
	if t.declaresStrategy {
		settings["confluent.key.subject.name.strategy"] = "io.confluent.kafka.serializers.subject." + t.plan.strategy
	}
	return settings
}

// Create returns the statements that make the table and the rows of the snapshot.
func (t *Table) Create() string {
	parts := []string{"tag varchar(20)"}
	for _, c := range t.columns() {
		parts = append(parts, c.String())
	}
	if t.customKey {
		parts = append(parts, "UNIQUE (id)")
	} else {
		parts = append(parts, "PRIMARY KEY ("+strings.Join(names(t.keys), ", ")+")")
	}
	sql := fmt.Sprintf("CREATE TABLE %s (%s);\n", t.name, strings.Join(parts, ", "))
	if t.toast {
		sql += fmt.Sprintf("ALTER TABLE %s SET (toast_tuple_target = 128);\n", t.name)
		sql += t.keepKeysInline()
	}
	if t.fullIdentity {
		sql += fmt.Sprintf("ALTER TABLE %s REPLICA IDENTITY FULL;\n", t.name)
	}
	for range snapshotRows {
		sql += t.insert()
	}
	return sql
}

// Query returns the statement whose result Compare takes. Each row is a JSON object of strings and arrays of strings.
func (t *Table) Query() string {
	d := t.plan.dialect
	fields := "'tag', tag"
	for _, c := range t.columns() {
		value := fmt.Sprintf(d.asText, expand(c.of.read, "@"))
		if c.of.array {
			value = "CASE WHEN @ IS NOT NULL THEN ARRAY(SELECT " + expand(value, "e") + " FROM unnest(@) e) END"
		}
		fields += ", " + quote(c.name) + ", " + expand(value, c.name)
	}
	return fmt.Sprintf("SELECT %s(%s) FROM %s;\n", d.object, fields, t.name)
}
