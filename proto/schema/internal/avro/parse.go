package avro

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

const (
	// maxNameBytes limits a name or namespace. A namespace is repeated in the full name of every type within it.
	maxNameBytes = 1000
	// maxExpandedBytes limits the full names of all aliases and of all uses that precede their definitions.
	maxExpandedBytes = 16 << 20
	// maxFixedBytes is the largest array that Java can allocate.
	maxFixedBytes = math.MaxInt32 - 8
)

var errLongName = fmt.Errorf("a name or namespace is longer than %d bytes", maxNameBytes)

// contentKeys names the attribute that each complex type needs.
var contentKeys = map[string]string{
	"record": "fields", "error": "fields", "enum": "symbols", "array": "items", "map": "values", "fixed": "size",
}

// names holds the named types by full name.
type names map[string]*node

// parser reads a schema and its references. It fails only if the encoding of the values is unclear. Any other
// violation is a flaw: registries hold such schemas, and their records must stay readable.
type parser struct {
	known   names
	source  int        // of the document that is being read
	parents []*node    // the types whose children link must resolve
	repeats [][2]*node // a definition, and a later one of the same name
	flaw    error
	lax     bool // see Schema.Lax

	expandedBytes int
}

// expand returns a full name that the parser keeps.
func (p *parser) expand(namespace, name string) (string, error) {
	full := fullName(namespace, name)
	p.expandedBytes += len(full)
	if p.expandedBytes > maxExpandedBytes {
		return "", format.ErrTooComplex
	}
	return full, nil
}

func (p *parser) flawed(layout string, args ...any) {
	if p.flaw == nil {
		p.flaw = fmt.Errorf(layout, args...)
	}
}

func (p *parser) document(text string, source int) (*node, error) {
	tree, err := format.ParseJSON(text)
	if err != nil {
		return nil, err
	}
	p.source = source
	return p.parse(tree, "")
}

// withoutComments removes the comments that Java allows before and within a schema.
func withoutComments(text string) string {
	var out strings.Builder
	kept, text := 0, strings.TrimRight(text, " \t\r\n")
	for i := 0; i < len(text)-1; i++ {
		closing := ""
		switch {
		case text[i] == '"':
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case text[i:i+2] == "//":
			closing = "\n"
		case text[i:i+2] == "/*":
			closing = "*/"
		}
		if closing == "" {
			continue
		}
		_, rest, closed := strings.Cut(text[i+2:], closing)
		if !closed || rest == "" {
			break
		}
		out.WriteString(text[kept:i] + " ")
		kept = len(text) - len(rest)
		i = kept - 1
	}
	return out.String() + text[kept:]
}

func (p *parser) parse(v any, namespace string) (*node, error) {
	switch v := v.(type) {
	case string:
		return p.use(v, namespace)
	case []any:
		return p.parent(&node{kind: "union", name: "union"}, v, namespace)
	case *format.Object:
		return p.object(v, namespace)
	}
	return nil, fmt.Errorf("%.60s is not a type", format.AppendJSON(nil, v))
}

func (p *parser) parent(n *node, children []any, namespace string) (*node, error) {
	for _, v := range children {
		child, err := p.parse(v, namespace)
		if err != nil {
			return nil, err
		}
		n.children = append(n.children, child)
	}
	p.parents = append(p.parents, n)
	return n, nil
}

func (p *parser) object(o *format.Object, namespace string) (*node, error) {
	kind, ok := o.Values["type"].(string)
	if !ok {
		return nil, fmt.Errorf(`%.60s needs a "type" that is a string`, format.AppendJSON(nil, o))
	}
	n := &node{kind: kind, name: kind, def: o, source: p.source}
	defer p.noteLaxType(n)
	key, isComplex := contentKeys[kind]
	switch content := o.Values[key]; {
	case isPrimitive(kind):
		n.logical = logicalOf(n)
		return n, nil
	case !isComplex:
		return p.use(kind, namespace)
	case content == nil:
		return nil, fmt.Errorf("the type %q needs %q", kind, key)
	case kind == "array" || kind == "map":
		return p.parent(n, []any{content}, namespace)
	}
	return p.define(n, namespace)
}

// define reads a named type. It returns the first definition of that name.
func (p *parser) define(n *node, namespace string) (_ *node, err error) {
	name, ok := n.def.Values["name"].(string)
	if !ok {
		return nil, fmt.Errorf(`the type %q needs a "name"`, n.kind)
	}
	if own, ok := n.def.Values["namespace"].(string); ok {
		namespace = own
	}
	if max(len(name), len(namespace)) > maxNameBytes {
		return nil, errLongName
	}
	n.name = fullName(namespace, name)
	if isPrimitive(n.name) {
		return nil, fmt.Errorf("a type cannot be named %q", n.name)
	}
	namespace, name = splitName(n.name)
	p.checkName(name)
	for _, alias := range p.aliases(n.def) {
		full, err := p.expand(namespace, alias)
		if err != nil {
			return nil, err
		}
		n.aliases = append(n.aliases, full)
	}
	n.aliases = distinct(n.aliases)
	if first := p.known[n.name]; first != nil {
		p.repeats, p.lax = append(p.repeats, [2]*node{first, n}), true
	} else {
		p.known[n.name] = n
	}
	switch n.kind {
	case "enum":
		err = p.enum(n)
	case "fixed":
		err = p.fixed(n)
	default:
		err = p.record(n, namespace)
	}
	return p.known[n.name], err
}

// checkName applies the rule for the name of a type, a field or a symbol. Namespaces and aliases have no rule.
func (p *parser) checkName(name string) {
	valid := name != ""
	for i, r := range name {
		// Java tests UTF-16 code units, and a surrogate is no letter.
		valid = valid && r <= math.MaxUint16 && (r == '_' || unicode.IsLetter(r) || i > 0 && unicode.IsDigit(r))
	}
	if !valid {
		p.flawed("invalid name %q: use letters, digits and underscores, and do not begin with a digit", name)
	}
}

func (p *parser) aliases(o *format.Object) []string {
	v, present := o.Values["aliases"]
	list, ok := stringsOf(v)
	if present && !ok {
		p.flawed(`the "aliases" of %q must be an array of strings`, o.Values["name"])
	}
	return distinct(list)
}

func stringsOf(v any) (list []string, ok bool) {
	items, ok := v.([]any)
	for _, item := range items {
		s, ok := item.(string)
		if !ok {
			return nil, false
		}
		list = append(list, s)
	}
	return list, ok
}

func distinct(list []string) (out []string) {
	seen := map[string]bool{}
	for _, s := range list {
		if !seen[s] {
			out = append(out, s)
		}
		seen[s] = true
	}
	return out
}

func (p *parser) enum(n *node) error {
	var ok bool
	if n.symbols, ok = stringsOf(n.def.Values["symbols"]); !ok || len(distinct(n.symbols)) < len(n.symbols) {
		return fmt.Errorf(`the "symbols" of %q must be an array of different strings`, n.name)
	}
	for _, symbol := range n.symbols {
		p.checkName(symbol)
	}
	symbol, ok := n.def.Values["default"].(string)
	n.hasDefault = ok && slices.Contains(n.symbols, symbol)
	if ok && !n.hasDefault {
		p.flawed("the default %q is not a symbol of %q", symbol, n.name)
	}
	return nil
}

func (p *parser) fixed(n *node) (err error) {
	size := n.def.Values["size"]
	if n.size, err = strconv.Atoi(fmt.Sprint(size)); err != nil || n.size < 0 {
		return fmt.Errorf(`the "size" of %q must be a whole number that is not negative`, n.name)
	}
	if _, ok := size.(json.Number); !ok || n.size > maxFixedBytes {
		p.flawed(`the "size" of %q must be a number up to %d, without quotes`, n.name, maxFixedBytes)
	}
	n.logical = logicalOf(n)
	return nil
}

func (p *parser) record(n *node, namespace string) error {
	list, ok := n.def.Values["fields"].([]any)
	if !ok {
		return fmt.Errorf(`the "fields" of %q must be an array`, n.name)
	}
	n.kind, n.fieldIndex, n.open = "record", map[string]int{}, true
	for i, v := range list {
		f, err := p.field(v)
		if err != nil {
			return fmt.Errorf("field %d of %q: %w", i+1, n.name, err)
		}
		if _, ok := n.fieldIndex[f.name]; ok {
			return fmt.Errorf("%q has two fields named %q", n.name, f.name)
		}
		child, err := p.parse(p.typeOf(f), namespace)
		if err != nil {
			return format.InField(f.name, err)
		}
		if _, ok := floatDefault(child, f.def.Values["default"]); !ok {
			p.flawed("the default of field %q is not a number", f.name)
		}
		markMisplacedDecimal(f, child)
		n.fieldIndex[f.name], n.fields, n.children = i, append(n.fields, f), append(n.children, child)
	}
	n.open, p.parents = false, append(p.parents, n)
	return nil
}

func (p *parser) field(v any) (f field, _ error) {
	var ok bool
	if f.def, ok = v.(*format.Object); ok {
		f.name, ok = f.def.Values["name"].(string)
	}
	if !ok || f.def.Values["type"] == nil {
		return f, errors.New(`a field is an object with a "name" and a "type"`)
	}
	if len(f.name) > maxNameBytes {
		return f, errLongName
	}
	p.checkName(f.name)
	f.aliases = p.aliases(f.def)
	if v, ok := f.def.Values["order"]; ok {
		switch order := strings.ToLower(fmt.Sprint(v)); order {
		case "ascending":
		case "descending", "ignore":
			f.order = order
		default:
			p.flawed(`the "order" of field %q must be ascending, descending or ignore`, f.name)
		}
	}
	return f, nil
}

// typeOf returns the type of a field. A field that has the attributes of a complex type is read as that type.
func (p *parser) typeOf(f field) any {
	kind, _ := f.def.Values["type"].(string)
	key, isComplex := contentKeys[kind]
	if !isComplex || f.def.Values[key] == nil {
		return f.def.Values["type"]
	}
	p.flawed(`field %q must nest its type in an object: "type": {"type": %q, %q: ...}`, f.name, kind, key)
	nested := &format.Object{Values: map[string]any{}}
	for _, key := range f.def.Keys {
		if key != "default" && key != "order" && key != "aliases" {
			nested.Set(key, f.def.Values[key])
		}
	}
	return nested
}
