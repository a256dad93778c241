package schema

import (
	"fmt"
	"slices"
	"testing"
)

func TestCheckLenient(t *testing.T) {
	object := func(layout, properties string) *Schema {
		s, err := Parse(JSON, fmt.Sprintf(layout, properties), nil)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	const a, required = `"a":` + str, `{"type":"object","required":["a"],"properties":{%s}}`
	for name, c := range map[string]struct {
		reader, writer *Schema
		lenient        bool
	}{
		"added to an open object":    {object(openObject, a), object(openObject, ""), true},
		"added to a partial object":  {object(partialObject, a), object(partialObject, ""), true},
		"removed from a partial one": {object(partialObject, ""), object(partialObject, a), true},
		"closed":                     {object(closedObject, a), object(openObject, a), true},
		"narrowed":                   {object(partialObject, a), object(openObject, a), true},
		"removed from a closed one":  {object(closedObject, ""), object(closedObject, a), false},
		"required":                   {object(required, a), object(openObject, ""), false},
		"another type":               {object(openObject, a), object(openObject, `"a":`+num), false},
		"added to an open tuple":     {object(openTuple, ","+str), object(openTuple, ""), false},
	} {
		if got := CheckLenient(c.reader, c.writer); (got == nil) != c.lenient || Check(c.reader, c.writer) == nil {
			t.Errorf("%s: lenient %v, strict %v", name, got, Check(c.reader, c.writer))
		}
	}
}

func TestFields(t *testing.T) {
	for typ, text := range map[Type]string{
		Avro: `{"type":"record","name":"R","fields":[{"name":"a","type":"int"},
			{"name":"b","type":{"type":"record","name":"N","fields":[{"name":"c","type":"int"}]}}]}`,
		Protobuf: `syntax = "proto3"; message R { int32 a = 1; message N { int32 c = 1; } }
			message S { oneof o { int32 b = 1; } }`,
		JSON: `{"properties":{"b":{"properties":{"c":{}}},"a":{}}}`,
	} {
		s, err := Parse(typ, text, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := s.Fields(); !slices.Equal(got, []string{"a", "b"}) {
			t.Errorf("%s has the fields %v", typ, got)
		}
	}
}
