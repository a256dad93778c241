package avro

import (
	"crypto/sha256"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

// Any other attribute of a type is a custom one. A standard attribute that does not apply is dropped.
var typeKeys = []string{"type", "name", "namespace", "doc", "fields", "symbols", "items", "values", "size", "aliases"}

// style selects a form of a schema. The zero value is the form that Avro's Java library writes.
type style struct {
	// normalized is Confluent's normalization. Custom attributes, aliases and the keys of values are sorted, an empty
	// doc is dropped, and the default of a float has a fraction.
	normalized bool
	structure  bool // docs and aliases are dropped
	byName     bool // a named type is not defined at its first use, but added to printer.pending
}

// printer turns types into a JSON tree.
type printer struct {
	style
	seen    map[*node]bool
	pending []*node
	// A short chain of names can stand for a deep tree, and a type that moves can need its namespace spelled out.
	depth, nameBytes int
	err              error
}

func newPrinter(how style) *printer { return &printer{style: how, seen: map[*node]bool{}} }

// structure returns what must be equal in two definitions of one name.
func structure(n *node) string {
	p := newPrinter(style{normalized: true, structure: true, byName: true})
	return string(format.AppendJSON(nil, p.definition(n, "")))
}

// identify hashes the root, and then each named type that it reaches, in the order of their first uses.
func identify(root *node, flawed bool) [sha256.Size]byte {
	p, hash := newPrinter(style{normalized: true, byName: true}), sha256.New()
	hash.Write(format.AppendJSON(nil, []any{flawed, p.use(root, "")}))
	for i := 0; i < len(p.pending); i++ {
		hash.Write(format.AppendJSON(nil, p.definition(p.pending[i], "")))
	}
	return [sha256.Size]byte(hash.Sum(nil))
}

// Resolved returns the schema as Avro's Java library writes it, with each named type defined at its first use.
func (s *Schema) Resolved() (string, error) {
	p := newPrinter(style{})
	tree := p.use(s.root, "")
	if p.err != nil {
		return "", p.err
	}
	text := format.AppendJSON(nil, tree)
	return string(text), format.CheckJSON(text)
}

func (p *printer) use(n *node, namespace string) any {
	p.depth++
	defer func() { p.depth-- }()
	switch {
	case p.depth > format.MaxDepth+1:
		p.err = format.ErrTooDeep
		return nil
	case n.kind == "union":
		var branches []any
		for _, branch := range n.children {
			branches = append(branches, p.use(branch, namespace))
		}
		return branches
	case n.def == nil:
		return n.kind
	case isNamed(n.kind):
		return p.named(n, namespace)
	}
	o := p.definition(n, namespace)
	if len(o.Keys) == 1 {
		return n.kind
	}
	return o
}

func (p *printer) named(n *node, namespace string) any {
	first := !p.seen[n]
	p.seen[n] = true
	if first && p.byName {
		p.pending = append(p.pending, n)
	}
	if !first || p.byName {
		return relativeName(n.name, namespace)
	}
	p.nameBytes += len(n.name)
	if p.nameBytes > maxExpandedBytes {
		p.err = format.ErrTooComplex
	}
	return p.definition(n, namespace)
}

func isReserved(name string) bool {
	return isPrimitive(name) || isNamed(name) || name == "array" || name == "map" || name == "union"
}

func relativeName(full, namespace string) string {
	if space, name := splitName(full); space == namespace && !isReserved(name) {
		return name
	}
	return full
}

func (p *printer) definition(n *node, enclosing string) *format.Object {
	o := &format.Object{Values: map[string]any{}}
	o.Set("type", n.def.Values["type"])
	namespace, name := splitName(n.name)
	if isNamed(n.kind) {
		o.Set("name", name)
		if namespace != enclosing {
			o.Set("namespace", namespace)
		}
		if doc, ok := n.def.Values["doc"].(string); ok && !p.structure && (doc != "" || !p.normalized) {
			o.Set("doc", doc)
		}
	}
	switch n.kind {
	case "record":
		var fields []any
		for i, f := range n.fields {
			fields = append(fields, p.field(f, n.children[i], namespace))
		}
		o.Set("fields", fields)
	case "enum":
		o.Set("symbols", n.def.Values["symbols"])
		if n.hasDefault && !p.structure {
			o.Set("default", n.def.Values["default"])
		}
	case "fixed":
		o.Set("size", n.size)
	case "array", "map":
		o.Set(contentKeys[n.kind], p.use(n.children[0], enclosing))
	}
	if p.normalized {
		for _, key := range n.logical.keys() {
			o.Set(key, p.value(n.def.Values[key]))
		}
	}
	p.custom(o, n.def, func(key string) bool {
		return slices.Contains(typeKeys, key) || key == "default" && n.kind == "enum"
	})
	p.aliases(o, n.aliases, func(alias string) string { return relativeName(alias, namespace) })
	return o
}

func (p *printer) field(f field, n *node, namespace string) *format.Object {
	o := &format.Object{Values: map[string]any{}}
	o.Set("name", f.name)
	o.Set("type", p.use(n, namespace))
	if doc, ok := f.def.Values["doc"].(string); ok && !p.structure {
		o.Set("doc", doc)
	}
	if v, ok := f.def.Values["default"]; ok {
		v, _ = floatDefault(n, v)
		v = p.value(v)
		if p.normalized {
			v = withFractions(n, v)
		}
		o.Set("default", v)
	}
	if f.order != "" {
		o.Set("order", f.order)
	}
	p.aliases(o, f.aliases, func(alias string) string { return alias })
	p.custom(o, f.def, func(key string) bool { return slices.Contains(fieldKeys, key) })
	return o
}

func (p *printer) keys(o *format.Object) []string {
	if p.normalized {
		return slices.Sorted(maps.Keys(o.Values))
	}
	return o.Keys
}

func (p *printer) custom(to, from *format.Object, standard func(key string) bool) {
	for _, key := range p.keys(from) {
		if !standard(key) {
			to.Set(key, p.value(from.Values[key]))
		}
	}
}

func (p *printer) aliases(o *format.Object, aliases []string, spell func(string) string) {
	if len(aliases) == 0 || p.structure {
		return
	}
	if p.normalized {
		aliases = slices.Sorted(slices.Values(aliases))
	}
	var list []any
	for _, alias := range aliases {
		list = append(list, spell(alias))
	}
	o.Set("aliases", list)
}

// value copies a default or a custom attribute, with numbers spelled as Java spells them.
func (p *printer) value(v any) any {
	switch v := v.(type) {
	case json.Number:
		if strings.ContainsAny(string(v), ".eE") {
			return javaFloat(v, 64)
		}
		if v == "-0" {
			return json.Number("0")
		}
	case []any:
		var list []any
		for _, item := range v {
			list = append(list, p.value(item))
		}
		return list
	case *format.Object:
		o := &format.Object{Values: map[string]any{}}
		p.custom(o, v, func(string) bool { return false })
		return o
	}
	return v
}

// withFractions rewrites, in place, the numbers of a default that belong to a float or a double.
func withFractions(n *node, v any) any {
	if n.kind == "union" && len(n.children) > 0 {
		n = n.children[0]
	}
	switch v := v.(type) {
	case json.Number:
		if n.kind == "float" || n.kind == "double" {
			return javaFloat(v, floatBits(n))
		}
	case []any:
		for i := 0; i < len(v) && n.kind == "array"; i++ {
			v[i] = withFractions(n.children[0], v[i])
		}
	case *format.Object:
		for key, item := range v.Values {
			if i, ok := n.fieldIndex[key]; ok || n.kind == "map" {
				v.Values[key] = withFractions(n.children[i], item)
			}
		}
	}
	return v
}

// javaFloat rounds a number to a float of the given size, and spells it as 1.0, 0.001 or 1.0E7.
func javaFloat(number json.Number, bits int) json.Number {
	f, err := strconv.ParseFloat(string(number), bits)
	if err != nil {
		return number
	}
	text, exponent := strconv.FormatFloat(f, 'f', -1, bits), ""
	if size := math.Abs(f); size != 0 && (size < 1e-3 || size >= 1e7) {
		text, exponent, _ = strings.Cut(strconv.FormatFloat(f, 'E', -1, bits), "E")
		e, _ := strconv.Atoi(exponent)
		exponent = "E" + strconv.Itoa(e)
	}
	if !strings.Contains(text, ".") {
		text += ".0"
	}
	return json.Number(text + exponent)
}
