package schema

import (
	"github.com/flotilla-log/flotilla/proto/schema/internal/avro"
	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
	"github.com/flotilla-log/flotilla/proto/schema/internal/jsonschema"
	"github.com/flotilla-log/flotilla/proto/schema/internal/protobuf"
)

// Incompatibility is one reason why a reader cannot read a writer's data.
type Incompatibility struct {
	Path   string // a type and field, such as "shop.Order.total", or a JSON pointer into the schema
	Rule   string // such as "READER_FIELD_MISSING_DEFAULT_VALUE"; Confluent's name where it has one
	Detail string
}

// String returns the path, rule and detail as one line.
func (i Incompatibility) String() string { return i.Path + ": " + i.Rule + ": " + i.Detail }

// Check returns up to 20 reasons why reader cannot read data written with writer, or none if it can. Backward
// compatibility is Check(new, old), and forward compatibility is Check(old, new). A check that exceeds its limits
// reports the rule CHECK_TOO_COMPLEX.
func Check(reader, writer *Schema) []Incompatibility { return check(reader, writer, false) }

// CheckLenient is like Check, but assumes that JSON objects have only the properties that their schema declares. A
// reader may then add an optional property to an open object, or close the object. Confluent calls this LENIENT.
func CheckLenient(reader, writer *Schema) []Incompatibility { return check(reader, writer, true) }

func check(reader, writer *Schema, lenient bool) (found []Incompatibility) {
	c := format.NewChecker()
	switch {
	case reader.typ != writer.typ:
		c.Report("schema", "SCHEMA_TYPE_CHANGED", "the reader is %s and the writer is %s", reader.typ, writer.typ)
	case reader.typ == Avro:
		avro.Check(c, reader.parsed.(*avro.Schema), writer.parsed.(*avro.Schema))
	case reader.typ == Protobuf:
		protobuf.Check(c, reader.parsed.(*protobuf.Schema), writer.parsed.(*protobuf.Schema))
	case reader.typ == JSON:
		jsonschema.Check(c, reader.parsed.(*jsonschema.Schema), writer.parsed.(*jsonschema.Schema), lenient)
	}
	for _, issue := range c.Result() {
		found = append(found, Incompatibility(issue))
	}
	return found
}
