package pulsar

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

var strategies = []string{"BACKWARD", "FORWARD", "FULL", "BACKWARD", "FORWARD", "BACKWARD_TRANSITIVE",
	"FORWARD_TRANSITIVE", "FULL_TRANSITIVE", "ALWAYS_COMPATIBLE", "ALWAYS_INCOMPATIBLE"}

// schemaScenario offers pairs and chains of related schemas. Each topic gets a definition and a few of its variants.
func (s *script) schemaScenario(length int) harness.Scenario {
	strategy := s.pick(strategies...)
	s.step("namespace", "PUT", "schemaCompatibilityStrategy", "body='"+strategy+"'")
	for topics := 0; len(s.steps) < length; topics++ {
		topic, kind := fmt.Sprint("t", topics), s.pick("AVRO", "AVRO", "AVRO", "JSON", "JSON", "PROTOBUF")
		e := evolver{script: s, aliases: s.oneIn(2)}
		versions := []*shape{e.restricted(e.record(0))}
		s.step("admits", "producer", topic, "schema="+kind, versions[0].option(), s.broker())
		for range 4 + s.random.IntN(6) {
			next := e.variant(harness.Pick(s.random, versions...))
			versions = append(versions, next)
			words := []string{"schema=" + kind, next.option(), s.broker()}
			switch {
			case s.oneIn(20):
				s.step("admits", "producer", topic, "schema=JSON", next.option())
			case s.oneIn(4) && strategy != "ALWAYS_INCOMPATIBLE": // frozen-consumers
				s.step("admits", append([]string{"consumer", topic}, words...)...)
			case s.oneIn(3):
				s.step("schemas", append([]string{"POST", topic + "/schema"}, words...)...)
			default:
				s.step("admits", append([]string{"producer", topic}, words...)...)
			}
		}
		s.step("schemas", "GET", topic+"/schema", "fields=version,type", s.broker())
	}
	return harness.Scenario{Steps: s.steps}
}

// shape is an Avro type. As the type of a field, it also has the field's attributes.
type shape struct {
	kind, name, namespace, alias, logical string
	children                              []*shape // fields, branches or the element
	size                                  int      // of a fixed type, or the symbols of an enum

	field, fieldAlias, doc string
	hasDefault             bool
}

// evolver makes and changes the shapes of one topic. It never uses a name twice in a definition.
type evolver struct {
	*script
	names int
	// aliases allows aliases, and rules out dollar signs in names and records as defaults (alias-errors).
	aliases bool
}

func (e *evolver) name(prefixes ...string) string {
	e.names++
	return fmt.Sprint(e.pick(prefixes...), e.names)
}

func (e *evolver) typeName() string {
	return e.name("T", "T", "Größe", when(!e.aliases, "Outer$")+"T")
}

func (e *evolver) namespace() string { return e.pick("shop", "shop", "org.other", "shop.Orders$") }

func (e *evolver) primitive() *shape {
	return &shape{kind: e.pick("int", "int", "long", "float", "double", "string", "string", "bytes", "boolean")}
}

func (e *evolver) record(depth int) *shape {
	r := &shape{kind: "record", name: e.typeName(), namespace: e.namespace()}
	for range 1 + e.random.IntN(2) {
		r.children = append(r.children, e.field(depth+1))
	}
	return r
}

func (e *evolver) field(depth int) *shape {
	f := e.any(depth)
	if e.oneIn(3) {
		f = &shape{kind: "union", children: []*shape{{kind: "null"}, f}}
	}
	f.field, f.hasDefault = e.name("f", "f", "名"), e.oneIn(2)
	return f
}

// any returns a type that is no union.
func (e *evolver) any(depth int) *shape {
	switch kind := e.pick("", "", "record", "record", "enum", "fixed", "array", "map"); {
	case kind == "" || depth > 2:
		return e.primitive()
	case kind == "record":
		return e.record(depth)
	case kind == "enum" || kind == "fixed":
		return &shape{kind: kind, name: e.typeName(), namespace: e.namespace(), size: 2}
	default:
		return &shape{kind: kind, children: []*shape{e.any(depth + 1)}}
	}
}

// clone returns a deep copy, and appends its parts to all.
func (t *shape) clone(all *[]*shape) *shape {
	c := *t
	*all = append(*all, &c)
	c.children = nil
	for _, child := range t.children {
		c.children = append(c.children, child.clone(all))
	}
	return &c
}

func (e *evolver) variant(of *shape) *shape {
	for range 1 + e.random.IntN(2) {
		var parts []*shape
		of = of.clone(&parts)
		e.change(harness.Pick(e.random, parts...))
	}
	return e.restricted(of)
}

// restricted removes the defaults that aliases rule out.
func (e *evolver) restricted(of *shape) *shape {
	var parts []*shape
	of = of.clone(&parts)
	for _, t := range parts {
		if e.aliases && (t.kind == "record" || t.kind == "union" && t.children[0].kind == "record") {
			t.hasDefault = false
		}
	}
	return of
}

func (e *evolver) change(t *shape) {
	switch {
	case t.field != "" && e.oneIn(3):
		e.changeField(t)
	case t.name != "" && e.oneIn(2):
		t.alias = when(e.aliases && !e.oneIn(4), t.namespace+"."+t.name)
		if e.oneIn(3) {
			t.namespace = e.name("moved")
		} else {
			t.name = e.typeName()
		}
	case t.kind == "record" || t.kind == "union":
		e.changeChildren(t)
	case t.kind == "enum" || t.kind == "fixed":
		t.size = 1 + e.random.IntN(3)
	case t.kind == "array" || t.kind == "map":
		t.kind = e.pick("array", "map")
	case t.kind == "null":
	case t.kind == "long" && e.oneIn(2):
		t.logical = e.pick("timestamp-millis", "time-micros")
	default:
		t.kind, t.logical = e.primitive().kind, "" // which may repeat a branch, and make the definition invalid
	}
}

func (e *evolver) changeField(t *shape) {
	switch e.random.IntN(4) {
	case 0:
		t.hasDefault = !t.hasDefault
	case 1:
		t.field, t.fieldAlias = e.name("f"), when(e.aliases && !e.oneIn(4), t.field)
	case 2:
		t.doc = e.name("text")
	case 3:
		if t.kind != "union" {
			branch := *t
			branch.field = ""
			*t = shape{kind: "union", children: []*shape{{kind: "null"}, &branch}, field: t.field, hasDefault: t.hasDefault}
		}
	}
}

func (e *evolver) changeChildren(t *shape) {
	switch {
	case len(t.children) > 1 && e.oneIn(3):
		t.children = t.children[1:]
	case e.oneIn(4):
		slices.Reverse(t.children)
	case t.kind == "record":
		t.children = append(t.children, e.field(2))
	default:
		t.children = append(t.children, e.any(2))
	}
}

func (t *shape) option() string {
	text, _ := json.Marshal(t.definition())
	return "definition=" + strings.ReplaceAll(string(text), `"`, "'")
}

func (t *shape) definition() any {
	o := object{"type": t.kind}
	var children []any
	for _, child := range t.children {
		if t.kind == "record" {
			children = append(children, child.fieldDefinition())
		} else {
			children = append(children, child.definition())
		}
	}
	switch t.kind {
	case "union":
		return children
	case "record":
		o["fields"] = children
	case "array":
		o["items"] = children[0]
	case "map":
		o["values"] = children[0]
	case "enum":
		o["symbols"] = []string{"A", "B", "C"}[:t.size]
	case "fixed":
		o["size"] = t.size
	default:
		if t.logical == "" {
			return t.kind
		}
		o["logicalType"] = t.logical
	}
	if t.name != "" {
		o["name"], o["namespace"] = t.name, t.namespace
	}
	if t.alias != "" {
		o["aliases"] = []string{t.alias}
	}
	return o
}

func (t *shape) fieldDefinition() object {
	o := object{"name": t.field, "type": t.definition()}
	if t.hasDefault {
		o["default"] = t.value()
	}
	if t.fieldAlias != "" {
		o["aliases"] = []string{t.fieldAlias}
	}
	if t.doc != "" {
		o["doc"] = t.doc
	}
	return o
}

// value returns a valid default (invalid-default).
func (t *shape) value() any {
	switch t.kind {
	case "union":
		return t.children[0].value()
	case "record":
		o := object{}
		for _, f := range t.children {
			o[f.field] = f.value()
		}
		return o
	case "fixed":
		return strings.Repeat("x", t.size)
	}
	return object{"null": nil, "boolean": true, "int": 1, "long": 1, "float": 1.5, "double": 1.5, "string": "x",
		"bytes": "x", "enum": "A", "array": []any{}, "map": object{}}[t.kind]
}
