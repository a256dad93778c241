package seeded

import (
	"slices"
	"strings"
)

// A Dialect has the types and the SQL of one database.
type Dialect struct {
	// Prelude prepares a new server for all seeds.
	Prelude string

	types []columnType
	// widenings maps a type to one that holds all of its values.
	widenings map[string]string
	// modes has the choices for settings of the connector. The first is the default.
	modes map[string][]string
	// object is the function that makes a JSON object. asText and retype are formats.
	object, asText, retype string
	// unlessDuplicate makes an INSERT or UPDATE do nothing if its key is taken.
	unlessDuplicate func(statement string) string
}

type columnType struct {
	name   string
	kind   kind
	values source
	// write and read are SQL in which @ stands for a quoted value and for the column. The result of read has the form
	// that kind expects. Both may be empty.
	write, read string
	// array means that the fields above, except for name, describe the elements.
	array bool
	// unordered types cannot be in a primary key. They get into a record's key through message.key.columns.
	unordered bool
}

func (d *Dialect) typeNamed(name string) columnType {
	return d.types[slices.IndexFunc(d.types, func(t columnType) bool { return t.name == name })]
}

// named returns a copy of the type for each name.
func (t columnType) named(names ...string) (types []columnType) {
	for _, name := range names {
		t.name = name
		types = append(types, t)
	}
	return types
}

func expand(expression, operand string) string {
	if expression == "" {
		return operand
	}
	return strings.ReplaceAll(expression, "@", operand)
}

func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }
