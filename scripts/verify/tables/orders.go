package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/scripts/verify/tables/internal/seeded"
)

// A column of the table orders has a function that returns the text of a random value.
type column struct {
	name, kind string
	value      func(*rand.Rand) string
}

var orderColumns = []column{
	{"quantity", "integer", func(r *rand.Rand) string { return fmt.Sprint(int32(r.Uint32())) }},
	{"price", "numeric(12,2)", func(r *rand.Rand) string { return seeded.RandomDecimal(r, 10, 2) }},
	{"total", "numeric(38,10)", func(r *rand.Rand) string { return seeded.RandomDecimal(r, 28, 10) }},
	{"ratio", "numeric", func(r *rand.Rand) string { return seeded.RandomDecimal(r, 30, r.IntN(20)) }},
	{"weight", "double precision", func(r *rand.Rand) string { return fmt.Sprint(r.NormFloat64()) }},
	{"paid", "boolean", func(r *rand.Rand) string { return fmt.Sprint(r.IntN(2)) }},
	{"due", "date", seeded.RandomTime(time.DateOnly)},
	{"slot", "time", seeded.RandomTime("15:04:05.000000")},
	{"placed", "timestamp", seeded.RandomTime("2006-01-02 15:04:05.000000")},
	{"shipped", "timestamptz", seeded.RandomTime(time.RFC3339Nano)},
	{"reference", "uuid", func(r *rand.Rand) string { return seeded.RandomText(r, seeded.HexDigits, 32) }},
	{"label", "bytea", func(r *rand.Rand) string {
		return `\x` + seeded.RandomText(r, seeded.HexDigits, 2*r.IntN(12))
	}},
	{"note", "text", func(r *rand.Rand) string { return seeded.RandomText(r, seeded.Letters, r.IntN(20)) }},
}

// addedColumns come halfway. Some values of terms are so long that PostgreSQL stores them out of line (TOAST).
var addedColumns = []column{
	{"discount", "numeric(5,2)", func(r *rand.Rand) string { return seeded.RandomDecimal(r, 3, 2) }},
	{"terms", "text", func(r *rand.Rand) string {
		if r.IntN(100) > 0 {
			return "standard"
		}
		return seeded.RandomText(r, seeded.HexDigits, 5000)
	}},
}

// orders writes the SQL that changes the table orders. It tracks the keys, so that each change affects exactly one row.
type orders struct {
	random  *rand.Rand
	columns []column
	// live are the keys in the table, and freed are those that have been in it.
	live, freed []int
	lastKey     int
	// updates includes keyUpdates.
	inserts, updates, keyUpdates, deletes int
}

// create returns the statements that make the table and its first rows.
func (o *orders) create(rows int) string {
	var sql strings.Builder
	sql.WriteString("BEGIN; CREATE TABLE orders (id bigint PRIMARY KEY);\n")
	sql.WriteString(o.add(orderColumns))
	for range rows {
		sql.WriteString(o.insert())
	}
	return sql.String() + "COMMIT;\n"
}

func (o *orders) add(columns []column) (sql string) {
	o.columns = slices.Concat(o.columns, columns)
	for _, c := range columns {
		sql += fmt.Sprintf("ALTER TABLE orders ADD %s %s;\n", c.name, c.kind)
	}
	return sql
}

// changes returns n statements, in transactions of random length.
func (o *orders) changes(n int) string {
	var sql strings.Builder
	for range n {
		sql.WriteString(o.change())
		if o.random.IntN(20) == 0 {
			sql.WriteString("COMMIT AND CHAIN;\n")
		}
	}
	return "BEGIN;\n" + sql.String() + "COMMIT;\n"
}

func (o *orders) change() string {
	switch percent := o.random.IntN(100); {
	case percent < 35 || len(o.live) == 0:
		o.inserts++
		return o.insert()
	case percent < 55:
		o.deletes++
		return fmt.Sprintf("DELETE FROM orders WHERE id = %d;\n", o.move(&o.live, &o.freed))
	case percent < 60:
		o.updates++
		o.keyUpdates++
		old := o.take(&o.live)
		key := o.newKey()
		o.freed = append(o.freed, old)
		return fmt.Sprintf("UPDATE orders SET id = %d WHERE id = %d;\n", key, old)
	}
	o.updates++
	c := o.columns[o.random.IntN(len(o.columns))]
	return fmt.Sprintf("UPDATE orders SET %s = %s WHERE id = %d;\n", c.name, o.literal(c), o.move(&o.live, &o.live))
}

func (o *orders) insert() string {
	values := []string{fmt.Sprint(o.newKey())}
	for _, c := range o.columns {
		values = append(values, o.literal(c))
	}
	return "INSERT INTO orders VALUES (" + strings.Join(values, ", ") + ");\n"
}

func (o *orders) literal(c column) string {
	if o.random.IntN(8) == 0 {
		return "NULL"
	}
	return "'" + strings.ReplaceAll(c.value(o.random), "'", "''") + "'"
}

// newKey adds a live key. A quarter of them have been deleted before.
func (o *orders) newKey() int {
	reuse := o.random.IntN(4) == 0
	if reuse && len(o.freed) > 0 {
		return o.move(&o.freed, &o.live)
	}
	o.lastKey++
	o.live = append(o.live, o.lastKey)
	return o.lastKey
}

func (o *orders) move(from, to *[]int) int {
	key := o.take(from)
	*to = append(*to, key)
	return key
}

// take removes a random key. A quarter are among the last few, so that keys often change twice within one commit.
func (o *orders) take(keys *[]int) int {
	choices := len(*keys)
	if o.random.IntN(4) == 0 {
		choices = min(choices, 10)
	}
	i := len(*keys) - 1 - o.random.IntN(choices)
	key := (*keys)[i]
	*keys = slices.Delete(*keys, i, i+1)
	return key
}
