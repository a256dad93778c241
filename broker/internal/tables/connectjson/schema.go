package connectjson

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// The limits of a schema are those of the registry's formats.
const (
	depthMax = 32
	typesMax = 10_000
)

var kinds = map[string]typed.Kind{
	"boolean": typed.Bool, "int8": typed.Int, "int16": typed.Int, "int32": typed.Int, "int64": typed.Long,
	"float": typed.Float, "double": typed.Double, "string": typed.String, "bytes": typed.Binary,
	"array": typed.List, "map": typed.Map, "struct": typed.Struct,
}

// node is a part of a schema. The type has the logical name in its Source, and package columns applies that.
type node struct {
	*typed.Type
	// parts are the fields of a struct, the element of an array, or the key and the value of a map.
	parts []*node
	// name is that of a struct.
	name string
	// byName has the indexes of a struct's fields.
	byName map[string]int
	// isText is set for a struct without fields and a map with nested keys, which become JSON text.
	isText bool
}

// attributes has the members of an object that a schema uses, as JSON.
type attributes map[string][]byte

func attributesOf(object []byte) attributes {
	a := attributes{}
	for members, _ := partsOf(object, '{'); len(members) > 0; {
		name, value := members.member()
		switch string(name) {
		case "type", "name", "field", "fields", "items", "keys", "values", "parameters", "length",
			typed.ScaleParameter, typed.PrecisionParameter:
			a[string(name)] = value
		}
	}
	return a
}

func (a attributes) text(name string) string {
	text, _ := unquote(a[name])
	return string(text)
}

// word returns nothing for a text that is too long for the name or the parameter of a known logical type.
func (a attributes) word(name string) string {
	const bytesMax = 100
	if len(a[name]) > bytesMax {
		return ""
	}
	return a.text(name)
}

func (a attributes) source() *typed.Source {
	s := &typed.Source{Logical: a.word("name")}
	if s.Logical == typed.ConnectDecimal {
		given := attributesOf(a["parameters"])
		s.Parameters = map[string]string{typed.ScaleParameter: given.word(typed.ScaleParameter),
			typed.PrecisionParameter: given.word(typed.PrecisionParameter)}
	}
	if s.Logical == "io.debezium.data.Bits" {
		s.Parameters = map[string]string{"length": attributesOf(a["parameters"]).word("length")}
	}
	return s
}

type parser struct{ types int }

func parseSchema(text []byte) (*node, error) {
	if len(text) > schemaBytesMax {
		return nil, fmt.Errorf("it has more than %d bytes", schemaBytesMax)
	}
	if isNull(text) {
		return textNode(typed.AlwaysNull), nil
	}
	return new(parser).parse(attributesOf(text), 1)
}

func (p *parser) parse(a attributes, depth int) (*node, error) {
	p.types++
	if p.types > typesMax || depth > depthMax {
		return nil, fmt.Errorf("it has more than %d types or %d levels", typesMax, depthMax)
	}
	n := &node{Type: &typed.Type{Kind: kinds[a.text("type")], Source: a.source()}}
	switch n.Kind {
	case 0:
		return nil, fmt.Errorf("%.40q is not a type of Kafka Connect", a.text("type"))
	case typed.Struct:
		n.name = a.text("name")
		return p.parseFields(n, a["fields"], depth)
	case typed.List:
		return p.parseParts(n, depth, a["items"])
	case typed.Map:
		return p.parseParts(n, depth, a["keys"], a["values"])
	}
	return n, nil
}

func (p *parser) parseParts(n *node, depth int, schemas ...[]byte) (*node, error) {
	for _, schema := range schemas {
		part, err := p.parse(attributesOf(schema), depth+1)
		if err != nil {
			return nil, err
		}
		n.parts, n.Element = append(n.parts, part), part.Type
	}
	if n.Kind != typed.Map {
		return n, nil
	}
	key := n.parts[0]
	if len(key.parts) > 0 {
		return textNode(typed.JSONText), nil
	}
	n.Key = &typed.Type{Kind: key.Kind}
	return n, nil
}

func (p *parser) parseFields(n *node, list []byte, depth int) (*node, error) {
	fields, ok := partsOf(list, '[')
	if !ok {
		return nil, errors.New("a struct has no list of fields")
	}
	if len(fields) == 0 {
		return textNode(typed.Empty), nil
	}
	n.byName = map[string]int{}
	for len(fields) > 0 {
		a := attributesOf(fields.next())
		name := a.text("field")
		if _, repeated := n.byName[name]; repeated || name == "" {
			return nil, fmt.Errorf("the field name %.100q is empty or repeated", name)
		}
		part, err := p.parse(a, depth+1)
		if err != nil {
			return nil, err
		}
		n.byName[name] = len(n.parts)
		n.parts = append(n.parts, part)
		n.Fields = append(n.Fields, typed.Field{Name: name, Type: part.Type})
	}
	return n, nil
}

func textNode(form typed.Form) *node {
	return &node{Type: &typed.Type{Kind: typed.String, Source: &typed.Source{Form: form}}, isText: true}
}

// encodingOf ignores defaults and the widths of integers.
func encodingOf(n *node) string {
	hash := sha256.New()
	n.writeEssence(hash)
	return fmt.Sprintf("connect-%x", hash.Sum(nil)[:8])
}

func (n *node) writeEssence(w io.Writer) {
	kind, logical := n.Kind, n.Source.Logical
	switch kind {
	case typed.Int:
		kind = typed.Long
	case typed.Struct, typed.String:
		logical = n.name
	}
	fmt.Fprintf(w, "%d %q %q %d ", kind, logical, n.Source.Parameters[typed.ScaleParameter], len(n.parts))
	for _, f := range n.Fields {
		fmt.Fprintf(w, "%q ", f.Name)
	}
	for _, part := range n.parts {
		part.writeEssence(w)
	}
}
