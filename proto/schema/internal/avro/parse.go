// Package avro implements Apache Avro schemas.
package avro

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	lib "github.com/twmb/avro"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

// maxNameBytes limits a name or namespace. A namespace is repeated in the full name of every type within it.
const maxNameBytes = 1000

// Schema is a parsed Avro schema.
type Schema struct {
	text   string
	root   *node
	memory int
}

// node is a type whose names are resolved. A recursive type forms a cycle.
type node struct {
	kind string
	name string // the full name, or the kind of a type that has no name
	def  *lib.SchemaNode
	// children are the types of a record's fields, a union's branches, or the element type of an array or map.
	children []*node
	fields   map[string]bool // the names of a record's fields
	defaults map[int]any     // by the index of the field
}

// Parse parses a schema that may use the named types of refs.
func Parse(text string, refs map[string]string) (*Schema, error) {
	tree, err := format.ParseJSON(text)
	if err != nil {
		return nil, err
	}
	cache, err := parseReferences(refs)
	if err != nil {
		return nil, err
	}
	s := &Schema{text: string(format.AppendJSON(nil, arrange(tree, "", false)))}
	parsed, err := parseInto(cache, s.text)
	if err != nil {
		return nil, err
	}
	known := names{}
	if s.root, err = known.resolve(parsed.Root(), ""); err != nil {
		return nil, err
	}
	const valueBytes = 256
	s.memory = format.JSONMemory(s.text, valueBytes)
	for _, text := range refs {
		s.memory += format.JSONMemory(text, valueBytes)
	}
	for name := range known {
		s.memory += len(name)
	}
	return s, known.loadDefaults()
}

func parseInto(cache *lib.SchemaCache, text string) (*lib.Schema, error) {
	text, err := forParser(text)
	if err != nil {
		return nil, err
	}
	return cache.Parse(text)
}

func hasLongName(v any) bool {
	if o, ok := v.(*format.Object); ok {
		name, _ := o.Values["name"].(string)
		namespace, _ := o.Values["namespace"].(string)
		return max(len(name), len(namespace)) > maxNameBytes ||
			hasLongName([]any{o.Values["type"], o.Values["fields"], o.Values["items"], o.Values["values"]})
	}
	list, _ := v.([]any)
	return slices.ContainsFunc(list, hasLongName)
}

// parseReferences finds the order of dependencies by retrying the references that fail while others succeed.
func parseReferences(refs map[string]string) (*lib.SchemaCache, error) {
	cache, start := new(lib.SchemaCache), time.Now()
	for pending := slices.Sorted(maps.Keys(refs)); len(pending) > 0; {
		var failed []string
		var failure error
		for _, name := range pending {
			if time.Since(start) > format.Timeout {
				return nil, format.ErrTooComplex
			}
			if _, err := parseInto(cache, refs[name]); err != nil {
				failed, failure = append(failed, name), fmt.Errorf("reference %q: %w", name, err)
			}
		}
		if len(failed) == len(pending) {
			return nil, failure
		}
		slices.Reverse(failed)
		pending = failed
	}
	return cache, nil
}

// names holds the types defined so far, by full name.
type names map[string]*node

func (known names) resolve(def *lib.SchemaNode, namespace string) (*node, error) {
	n := &node{kind: def.Type, name: def.Type, def: def}
	var children []*lib.SchemaNode
	switch {
	case isPrimitive(def.Type):
	case isNamed(def.Type) && def.Name != "":
		n.name = fullName(def.Namespace, def.Name)
		namespace, _ = splitName(n.name)
		known[n.name] = n
		if n.kind == "record" || n.kind == "error" {
			n.kind, n.fields = "record", map[string]bool{}
			for i := range def.Fields {
				n.fields[def.Fields[i].Name] = true
				children = append(children, &def.Fields[i].Type)
			}
		}
	case def.Type == "array" && def.Items != nil:
		children = append(children, def.Items)
	case def.Type == "map" && def.Values != nil:
		children = append(children, def.Values)
	case def.Type == "union":
		for i := range def.Branches {
			children = append(children, &def.Branches[i])
		}
	default:
		if n = cmp.Or(known[fullName(namespace, def.Type)], known[def.Type]); n == nil {
			return nil, fmt.Errorf("type %q is used before it is defined", def.Type)
		}
	}
	for _, def := range children {
		child, err := known.resolve(def, namespace)
		if err != nil {
			return nil, err
		}
		n.children = append(n.children, child)
	}
	return n, nil
}

func isPrimitive(kind string) bool {
	return slices.Contains([]string{"null", "boolean", "int", "long", "float", "double", "bytes", "string"}, kind)
}

func isNamed(kind string) bool {
	return kind == "record" || kind == "error" || kind == "enum" || kind == "fixed"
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

// MemoryBytes estimates the memory of the schema and its references.
func (s *Schema) MemoryBytes() int { return s.memory }

// Text returns the stored form.
func (s *Schema) Text() string { return s.text }

// Name returns the full name of the top-level type.
func (s *Schema) Name() string { return s.root.name }
