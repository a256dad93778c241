package datafile

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/apache/iceberg-go"
	"github.com/parquet-go/parquet-go"
	parquetformat "github.com/parquet-go/parquet-go/format"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// layout is the Parquet form of a table's schema. It omits the columns that Flotilla cannot write, which readers take
// for null.
type layout struct {
	root   *column
	leaves []*column
	byID   map[int]*column
	schema *parquet.Schema
	// record maps columns.Record to its columns.
	record columns.Mapping
	// keyID is nil if the table lacks flotilla.key_id.
	keyID *column
	// own has nil for each columns.Own that the file lacks.
	own [columns.Owns]*column
}

// column is a field of the schema, or the row.
type column struct {
	// Type has only Kind, Precision and Scale.
	typed.Type
	id     int
	parent *column
	// parts are the fields of a struct, the element of a list, or the key and the value of a map.
	parts []*column
	// The column's leaves have the indexes from first up to end.
	first, end int
	// definition is the level of a value that is not null, and repetition the number of lists and maps around it.
	definition, repetition byte
	// path has the names of a leaf in the file.
	path []string
	// counted and bounded say whether a manifest has counts and bounds of a leaf.
	counted, bounded bool
}

func newLayout(s *iceberg.Schema) (*layout, error) {
	record, err := columns.MatchRecord(s)
	if err != nil {
		return nil, err
	}
	row := s.AsStruct()
	for _, f := range row.FieldList {
		if f.Required {
			return nil, fmt.Errorf("another program has added the required column %q, which cannot be null", f.Name)
		}
	}
	l := &layout{root: &column{}, byID: map[int]*column{}, record: record}
	root := l.add(l.root, &row, 0)
	if len(l.leaves) > parquet.MaxColumnIndex {
		return nil, fmt.Errorf("the table has %d columns, and a file at most %d", len(l.leaves), parquet.MaxColumnIndex)
	}
	l.schema = parquet.NewSchema("table", root)
	if id := columns.KeyID(s); id != 0 {
		l.keyID = l.byID[id]
	}
	for own := range columns.Owns {
		if f := own.In(s); f.Type != nil {
			l.own[own] = l.byID[f.ID]
		}
	}
	counted := 0
	for i, path := range l.schema.Columns() {
		leaf := l.leaves[i]
		leaf.path = path
		if leaf.repetition == 0 && counted < maxCountedColumns {
			leaf.counted, leaf.bounded = true, leaf.id != record.Parts[rawField].ID
			counted++
		}
	}
	return l, nil
}

// add completes c, and returns its node. It returns nil if the file omits the column.
func (l *layout) add(c *column, t iceberg.Type, depth int) *node {
	if depth > columns.MaxDepth+1 || !columns.Writable(t) {
		return nil
	}
	c.first = len(l.leaves)
	var n *node
	switch t := t.(type) {
	case *iceberg.StructType:
		c.Kind = typed.Struct
		n = l.addStruct(c, t, depth)
	case *iceberg.ListType:
		c.Kind = typed.List
		n = l.addRepeated(c, parquet.List(parquet.Group{}), "list", t.Fields(), depth)
	case *iceberg.MapType:
		c.Kind = typed.Map
		n = l.addRepeated(c, parquet.Map(parquet.String(), parquet.Group{}), "key_value", t.Fields(), depth)
	default:
		c.Type, _ = columns.Primitive(t)
		n = &node{Node: parquet.Encoded(leafNode(&c.Type), &parquet.Plain)}
		l.leaves = append(l.leaves, c)
	}
	if n == nil {
		for _, leaf := range l.leaves[c.first:] {
			delete(l.byID, leaf.id)
		}
		l.leaves = l.leaves[:c.first]
		return nil
	}
	c.end = len(l.leaves)
	n.id = c.id
	l.byID[c.id] = c
	return n
}

func (l *layout) addStruct(c *column, t *iceberg.StructType, depth int) *node {
	n, taken := &node{Node: parquet.Group{}}, map[string]bool{}
	for _, f := range t.FieldList {
		part := &column{id: f.ID, parent: c, definition: c.definition + 1, repetition: c.repetition}
		field := l.add(part, f.Type, depth+1)
		if field == nil {
			continue
		}
		field.name, field.optional = sanitize(f.Name), true
		for field.name == "" || taken[strings.ToLower(field.name)] {
			field.name = fmt.Sprintf("%s_%d", field.name, f.ID)
		}
		taken[strings.ToLower(field.name)] = true
		c.parts = append(c.parts, part)
		n.fields = append(n.fields, field)
	}
	if len(n.fields) == 0 {
		return nil
	}
	return n
}

// addRepeated adds the three levels of a list or a map. Only the annotation of outer is used.
func (l *layout) addRepeated(c *column, outer parquet.Node, name string, parts []iceberg.NestedField, depth int) *node {
	repeated := &node{Node: parquet.Group{}, name: name, repeated: true}
	for _, f := range parts {
		part := &column{id: f.ID, parent: c, definition: c.definition + 1, repetition: c.repetition + 1}
		if !f.Required {
			part.definition++
		}
		field := l.add(part, f.Type, depth+1)
		if field == nil {
			return nil
		}
		field.name, field.optional = f.Name, !f.Required
		c.parts = append(c.parts, part)
		repeated.fields = append(repeated.fields, field)
	}
	return &node{Node: outer, fields: []parquet.Field{repeated}}
}

// sanitize returns the name that Iceberg's libraries give a column in a file, or nothing if they refuse the name.
func sanitize(name string) string {
	field := iceberg.NestedField{ID: 1, Name: name, Type: iceberg.PrimitiveTypes.Bool}
	s, err := iceberg.SanitizeColumnNames(iceberg.NewSchema(0, field))
	if err != nil {
		return ""
	}
	return s.Field(0).Name
}

func leafNode(t *typed.Type) parquet.Node {
	switch t.Kind {
	case typed.Bool:
		return parquet.Leaf(parquet.BooleanType)
	case typed.Int:
		return parquet.Leaf(unannotated{parquet.Int32Type})
	case typed.Long:
		return parquet.Leaf(unannotated{parquet.Int64Type})
	case typed.Float:
		return parquet.Leaf(parquet.FloatType)
	case typed.Double:
		return parquet.Leaf(parquet.DoubleType)
	case typed.Decimal:
		return parquet.Decimal(t.Scale, t.Precision, decimalType(t.Precision))
	case typed.Date:
		return parquet.Date()
	case typed.Time:
		return parquet.TimeAdjusted(parquet.Microsecond, false)
	case typed.Timestamp, typed.TimestampTZ:
		return parquet.TimestampAdjusted(parquet.Microsecond, t.Kind == typed.TimestampTZ)
	case typed.String:
		return parquet.String()
	}
	return parquet.Leaf(parquet.ByteArrayType)
}

// unannotated is an integer type without the logical type INT, which parquet-go adds and Iceberg's specification does
// not have. Spark's vectorized reader fails on an annotated int once its column has become a long.
type unannotated struct{ parquet.Type }

func (unannotated) LogicalType() *parquetformat.LogicalType { return nil }

// node is a node of a Parquet schema. Unlike parquet.Group, it keeps the order of its fields.
type node struct {
	// Node gives the type and the encoding.
	parquet.Node
	name               string
	id                 int
	optional, repeated bool
	fields             []parquet.Field
}

func (n *node) Name() string            { return n.name }
func (n *node) ID() int                 { return n.id }
func (n *node) Optional() bool          { return n.optional }
func (n *node) Repeated() bool          { return n.repeated }
func (n *node) Required() bool          { return !n.optional && !n.repeated }
func (n *node) Fields() []parquet.Field { return slices.Clip(n.fields) }

// Value serves only writers that take Go values.
func (n *node) Value(reflect.Value) reflect.Value { return reflect.Value{} }
