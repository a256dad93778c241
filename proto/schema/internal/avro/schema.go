// Package avro implements Apache Avro schemas. Avro's Java library, with the settings of Confluent's registry, defines
// which schemas are valid.
package avro

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

// Schema is a parsed Avro schema.
type Schema struct {
	text     string
	root     *node
	flaw     error
	lax      bool
	identity [sha256.Size]byte
	memory   int
}

// node is a type whose names are resolved. A recursive type forms a cycle.
type node struct {
	kind string // "record" also for an error; empty while a name is unresolved
	name string // the full name, or the kind of a type that has no name
	// children are the types of a record's fields, a union's branches, or the element type of an array or map.
	children []*node
	def      *format.Object // the definition as written, if it is an object
	source   int            // the index of the reference that defines the type, or inSchema
	aliases  []string       // full names
	logical  logical

	fields     []field
	fieldIndex map[string]int
	defaults   map[int]any // the valid defaults, by the index of the field
	symbols    []string
	hasDefault bool // of an enum
	size       int

	written string // an unresolved name as it is written
	open    bool   // the parser is within this record
}

const inSchema = -1

type field struct {
	name    string
	order   string // empty for ascending
	aliases []string
	def     *format.Object
}

// Parse parses a schema that may use the named types of refs. It accepts some invalid schemas, which Flaw reports.
func Parse(text string, refs map[string]string) (*Schema, error) {
	const valueBytes = 256
	s, p := new(Schema), parser{known: names{}}
	for i, name := range slices.Sorted(maps.Keys(refs)) {
		if _, err := p.document(withoutComments(refs[name]), i); err != nil {
			return nil, fmt.Errorf("reference %q: %w", name, err)
		}
		s.memory += format.JSONMemory(refs[name], valueBytes)
	}
	text = withoutComments(text)
	root, err := p.document(text, inSchema)
	if err != nil {
		return nil, err
	}
	if s.root, err = p.link(root); err != nil {
		return nil, err
	}
	s.flaw, s.identity = p.flaw, identify(s.root, p.flaw != nil)
	tree, err := format.ParseJSON(text) // a second tree, because arrange changes it
	if err != nil {
		return nil, err
	}
	s.text = string(format.AppendJSON(nil, arrange(tree, "", false)))
	s.memory += format.JSONMemory(text, valueBytes) + p.expandedBytes
	for name := range p.known {
		s.memory += len(name)
	}
	if err := p.loadDefaults(); err != nil {
		return nil, err
	}
	s.lax = p.lax || p.flaw != nil
	return s, nil
}

// MemoryBytes estimates the memory of the schema and its references.
func (s *Schema) MemoryBytes() int { return s.memory }

// Text returns the stored form.
func (s *Schema) Text() string { return s.text }

// Name returns the full name of the top-level type.
func (s *Schema) Name() string { return s.root.name }

// Fields returns the names of a record's fields.
func (s *Schema) Fields() (names []string) {
	for _, f := range s.root.fields {
		names = append(names, f.name)
	}
	return names
}

// Flaw returns the first reason why Avro's Java library cannot parse the schema, or nil.
func (s *Schema) Flaw() error { return s.flaw }

// Identity ignores what normalization changes, and whether a type is defined in place or by a reference.
// It tells a schema with a flaw from its corrected form, so that a correction can be registered.
func (s *Schema) Identity() [sha256.Size]byte { return s.identity }

func isPrimitive(kind string) bool {
	return slices.Contains([]string{"null", "boolean", "int", "long", "float", "double", "bytes", "string"}, kind)
}

func isNamed(kind string) bool { return kind == "record" || kind == "enum" || kind == "fixed" }

// fullName qualifies a name that has no dot. A single leading dot stands for the empty namespace.
func fullName(namespace, name string) string {
	if strings.Contains(name, ".") {
		namespace, name = splitName(name)
	}
	if namespace == "" {
		return name
	}
	return namespace + "." + name
}

func splitName(full string) (namespace, name string) {
	i := strings.LastIndexByte(full, '.')
	return full[:max(i, 0)], full[i+1:]
}
