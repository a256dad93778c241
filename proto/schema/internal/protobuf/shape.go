package protobuf

import (
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// Shape implements format.Schema. A field has its declared name and its JSON name.
func (s *Schema) Shape(name string, indexes []int) (typed.Shape, bool) {
	m, err := s.message(indexes)
	if err != nil {
		return typed.Shape{}, false
	}
	if name == "" {
		return messageShape(m), true
	}
	f := m.Fields().ByJSONName(name)
	if f == nil {
		f = m.Fields().ByTextName(name)
	}
	if f == nil {
		return typed.Shape{}, false
	}
	return fieldShape(f), true
}

func fieldShape(f field) typed.Shape {
	switch kind := scalarKinds[f.Kind()]; {
	case f.IsList(), f.IsMap():
		return typed.Shape{Nested: true}
	case f.Message() != nil:
		return messageShape(f.Message())
	case f.Enum() != nil:
		return typed.Shape{Text: true, Integer: true}
	case kind == typed.Bool:
		return typed.Shape{Bool: true}
	case kind == typed.Float, kind == typed.Double:
		return typed.Shape{Number: true}
	case kind == typed.String, kind == typed.Binary:
		// Any other field stays unset, so that the empty members of a oneof do not conflict.
		return typed.Shape{Text: true, EmptyText: f.Cardinality() == protoreflect.Required}
	}
	return typed.Shape{Integer: true}
}

func messageShape(m message) typed.Shape {
	switch m.ParentFile().Path() {
	case "google/protobuf/wrappers.proto":
		return fieldShape(m.Fields().Get(0))
	case "google/protobuf/timestamp.proto", "google/protobuf/duration.proto", "google/protobuf/field_mask.proto":
		return typed.Shape{Text: true}
	}
	return typed.Shape{Nested: true, Text: m.FullName() == "google.protobuf.Value"}
}
