// Package avro has Pulsar's rules for the Avro definitions of the schema types AVRO, JSON and PROTOBUF: which are
// valid, which are the same version, and which can read each other. All three differ from the rules of Confluent's
// registry, which proto/schema implements.
package avro

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"unicode"
)

// docs/reference/pulsar-admin.md lists these limits.
const (
	depthMax     = 200
	nameBytesMax = 1000
	// expandedBytesMax bounds all full names together, since each repeats its namespace.
	expandedBytesMax = 16 << 20
)

type object = map[string]any

// Type is a parsed definition. A recursive type forms a cycle.
type Type struct {
	kind string // empty for a name that is used but not yet defined
	name string // the full name, or the kind of a type without a name
	// children are the branches of a union, or the element type of an array or map.
	children   []*Type
	fields     []field
	symbols    []string
	size       int64
	aliases    []string // full names
	properties object   // the attributes that Avro does not define, such as logicalType
	textBytes  int      // of the symbols, and of the names and aliases of the fields
}

type field struct {
	name, order string
	of          *Type
	aliases     []string
	hasDefault  bool
	defaultsTo  any
	properties  object
}

// IsUnion reports whether the type is a union.
func (t *Type) IsUnion() bool { return t.kind == "union" }

func (t *Type) named() bool { return t.kind == "record" || t.kind == "enum" || t.kind == "fixed" }

func isPrimitive(kind string) bool {
	return slices.Contains([]string{"null", "boolean", "int", "long", "float", "double", "bytes", "string"}, kind)
}

// Parse does not validate default values, as Pulsar does not.
func Parse(definition []byte) (*Type, error) {
	var tree any
	decoder := json.NewDecoder(bytes.NewReader(definition))
	decoder.UseNumber()
	if err := decoder.Decode(&tree); err != nil {
		return nil, err
	}
	if _, err := decoder.Token(); err != io.EOF {
		return nil, errors.New("text follows the definition")
	}
	p := parser{named: map[string]*Type{}}
	root := p.parse(tree, "", 0)
	for name, t := range p.named {
		if t.kind == "" {
			p.fail("the type %q is not defined", name)
		}
	}
	if p.err != nil {
		return nil, p.err
	}
	return root, nil
}

// parser keeps the first error, and then parses no further types.
type parser struct {
	named         map[string]*Type
	expandedBytes int
	err           error
}

func (p *parser) fail(format string, args ...any) {
	if p.err == nil {
		p.err = fmt.Errorf("%.300s", fmt.Sprintf(format, args...))
	}
}

func (p *parser) parse(v any, namespace string, depth int) *Type {
	if depth > depthMax {
		p.fail("types are nested more than %d deep", depthMax)
	}
	if p.err != nil {
		return &Type{}
	}
	switch v := v.(type) {
	case string:
		return p.use(v, namespace)
	case []any:
		return p.union(v, namespace, depth)
	case object:
		return p.object(v, namespace, depth)
	}
	p.fail("%v is not a type", v)
	return &Type{}
}

// use returns the type of a name, which may be defined later.
func (p *parser) use(name, namespace string) *Type {
	if isPrimitive(name) {
		return &Type{kind: name, name: name}
	}
	full := fullName(namespace, name)
	if t := p.named[name]; t != nil && t.kind != "" && p.named[full] == nil {
		return t
	}
	return p.declare(full)
}

func (p *parser) declare(full string) *Type {
	if len(full) > nameBytesMax {
		p.fail("a name is longer than %d bytes", nameBytesMax)
	}
	if p.named[full] == nil {
		p.named[full] = &Type{name: full}
		p.keep(full)
	}
	return p.named[full]
}

// keep counts a full name that stays in memory.
func (p *parser) keep(full string) {
	p.expandedBytes += len(full)
	if p.expandedBytes > expandedBytesMax {
		p.fail("the full names are longer than %d bytes together", expandedBytesMax)
	}
}

func (p *parser) union(branches []any, namespace string, depth int) *Type {
	t, seen := &Type{kind: "union", name: "union"}, map[string]bool{}
	for _, v := range branches {
		branch := p.parse(v, namespace, depth+1)
		if branch.IsUnion() || seen[branch.name] {
			p.fail("a union contains a union, or contains %q twice", branch.name)
		}
		seen[branch.name] = true
		t.children = append(t.children, branch)
	}
	return t
}

func (p *parser) object(o object, namespace string, depth int) *Type {
	kind, ok := o["type"].(string)
	t := &Type{kind: kind, name: kind, properties: without(o, typeKeys)}
	switch {
	case !ok:
		p.fail(`a type needs a "type" that is a string`)
	case isPrimitive(kind):
	case kind == "array":
		t.children = []*Type{p.parse(o["items"], namespace, depth+1)}
	case kind == "map":
		t.children = []*Type{p.parse(o["values"], namespace, depth+1)}
	case t.named() || kind == "error":
		return p.define(t, o, namespace, depth)
	default:
		return p.use(kind, namespace)
	}
	return t
}

// define completes a named type. Earlier uses of the name refer to the result.
func (p *parser) define(begun *Type, o object, namespace string, depth int) *Type {
	name, _ := o["name"].(string)
	if own, ok := o["namespace"].(string); ok {
		namespace = own
	}
	t := p.declare(fullName(namespace, name))
	for part := range strings.SplitSeq(t.name, ".") {
		p.checkName(part)
	}
	if t.kind != "" || isPrimitive(t.name) {
		p.fail("the type %q is already defined", t.name)
	}
	if p.err != nil {
		return t
	}
	namespace, _ = splitName(t.name)
	t.kind, t.properties = begun.kind, begun.properties
	for _, alias := range p.strings(o, "aliases") {
		if len(namespace)+len(alias) > nameBytesMax {
			p.fail("an alias is longer than %d bytes", nameBytesMax)
		}
		if p.err != nil {
			break
		}
		full := fullName(namespace, alias)
		p.keep(full)
		t.aliases = append(t.aliases, full)
	}
	switch t.kind {
	case "enum":
		p.enum(t, o)
	case "fixed":
		p.fixed(t, o)
	default:
		p.record(t, o, namespace, depth)
	}
	return t
}

func (p *parser) enum(t *Type, o object) {
	t.symbols = p.strings(o, "symbols")
	if o["symbols"] == nil || len(slices.Compact(slices.Sorted(slices.Values(t.symbols)))) < len(t.symbols) {
		p.fail("the enum %q needs a list of different symbols", t.name)
	}
	for _, symbol := range t.symbols {
		p.checkName(symbol)
		t.textBytes += len(symbol)
	}
	if symbol, ok := o["default"].(string); ok && !slices.Contains(t.symbols, symbol) {
		p.fail("the default of %q is not one of its symbols", t.name)
	}
	delete(t.properties, "default")
}

func (p *parser) fixed(t *Type, o object) {
	number, _ := o["size"].(json.Number)
	size, err := number.Int64()
	if err != nil || size < 0 || size > math.MaxInt32 {
		p.fail("the type %q needs a valid size", t.name)
	}
	t.size = size
}

func (p *parser) record(t *Type, o object, namespace string, depth int) {
	list, ok := o["fields"].([]any)
	if !ok {
		p.fail("the record %q needs a list of fields", t.name)
	}
	t.kind = "record"
	seen := map[string]bool{}
	for _, v := range list {
		f := p.field(v, namespace, depth)
		if seen[f.name] {
			p.fail("the record %q has two fields named %q", t.name, f.name)
		}
		seen[f.name] = true
		t.fields = append(t.fields, f)
		t.textBytes += len(f.name)
		for _, alias := range f.aliases {
			t.textBytes += len(alias)
		}
	}
}

func (p *parser) field(v any, namespace string, depth int) field {
	o, _ := v.(object)
	f := field{aliases: p.strings(o, "aliases"), properties: without(o, fieldKeys)}
	f.name, _ = o["name"].(string)
	p.checkName(f.name)
	f.of = p.parse(o["type"], namespace, depth+1)
	f.defaultsTo, f.hasDefault = o["default"]
	f.order = "ascending"
	if order, ok := o["order"]; ok {
		f.order = strings.ToLower(fmt.Sprint(order))
	}
	if !slices.Contains([]string{"ascending", "descending", "ignore"}, f.order) {
		p.fail("the field %q has an invalid order", f.name)
	}
	return f
}

// strings returns an attribute that is a list of strings, if it is present.
func (p *parser) strings(o object, key string) (list []string) {
	items, ok := o[key].([]any)
	for _, item := range items {
		s, isString := item.(string)
		ok = ok && isString
		list = append(list, s)
	}
	if _, present := o[key]; present && !ok {
		p.fail("%q must be a list of strings", key)
	}
	return list
}

// checkName admits the letters and digits of any script, and the dollar signs in the names of Java's nested classes.
func (p *parser) checkName(name string) {
	valid := name != ""
	for i, r := range name {
		letter := unicode.IsLetter(r) || r == '_' || r == '$'
		valid = valid && r <= math.MaxUint16 && (letter || i > 0 && unicode.IsDigit(r))
	}
	if !valid {
		p.fail("%q is not a valid name", name)
	}
}

// The attributes that Avro defines.
var (
	typeKeys  = []string{"type", "name", "namespace", "doc", "aliases", "fields", "symbols", "items", "values", "size"}
	fieldKeys = []string{"type", "name", "doc", "aliases", "default", "order"}
)

func without(o object, keys []string) object {
	rest := object{}
	maps.Copy(rest, o)
	for _, key := range keys {
		delete(rest, key)
	}
	return rest
}

func fullName(namespace, name string) string {
	if namespace == "" || strings.Contains(name, ".") {
		return strings.TrimPrefix(name, ".")
	}
	return namespace + "." + name
}

func splitName(full string) (namespace, name string) {
	i := strings.LastIndexByte(full, '.')
	return full[:max(i, 0)], full[i+1:]
}
