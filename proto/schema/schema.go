// Package schema parses Avro, Protobuf and JSON schemas, checks their compatibility, and validates and converts
// payloads. It never reads a file or a URL: the caller supplies every referenced schema.
package schema

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/proto/schema/internal/avro"
	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
	"github.com/flotilla-log/flotilla/proto/schema/internal/jsonschema"
	"github.com/flotilla-log/flotilla/proto/schema/internal/protobuf"
)

// Type is a schema format, named as in Confluent's API. The empty Type means Avro.
type Type string

// The supported formats.
const (
	Avro     Type = "AVRO"
	Protobuf Type = "PROTOBUF"
	JSON     Type = "JSON"
)

// Limits on schemas.
const (
	MaxBytes      = format.MaxBytes // one schema, both as given and as stored
	MaxTotalBytes = 4 << 20         // a schema with all its references
	MaxReferences = 100             // direct and indirect references
	MaxDepth      = format.MaxDepth // nesting of a schema or payload
)

var (
	// ErrInvalid means that a schema is malformed, lacks a reference or exceeds a limit.
	ErrInvalid = errors.New("invalid schema")
	// ErrPayload means that a payload is malformed, violates its schema or exceeds a limit.
	ErrPayload = errors.New("payload does not match the schema")
)

// ParseType reads the name of a format in any letter case.
func ParseType(s string) (Type, error) {
	t := cmp.Or(Type(strings.ToUpper(s)), Avro)
	if t != Avro && t != Protobuf && t != JSON {
		return "", fmt.Errorf("%w: unknown type %.64q: use AVRO, PROTOBUF or JSON", ErrInvalid, s)
	}
	return t, nil
}

// Reference is a schema that another schema uses.
// Name is an Avro type name, a Protobuf import path or a JSON Schema URI.
type Reference struct{ Name, Text string }

// Schema is a parsed schema. It is safe for concurrent use.
type Schema struct {
	typ    Type
	refs   []Reference
	parsed format.Schema
}

// Parse parses a schema. refs holds its direct and indirect references in any order; of two with the same name, the
// first applies. A Protobuf schema is either source text or a FileDescriptorProto in base64.
//
// Parse accepts every schema whose payloads can be read. A new schema should also pass [Schema.Conforms].
func Parse(t Type, text string, refs []Reference) (_ *Schema, err error) {
	if t, err = ParseType(string(t)); err != nil {
		return nil, err
	}
	defer classify(ErrInvalid, &err)
	named, size, err := indexReferences(refs)
	if err != nil {
		return nil, err
	}
	if err := checkText(text, size); err != nil {
		return nil, err
	}
	s := &Schema{typ: t, refs: slices.Clone(refs)}
	switch t {
	case Avro:
		s.parsed, err = avro.Parse(text, named)
	case Protobuf:
		s.parsed, err = protobuf.Parse(text, named)
	case JSON:
		s.parsed, err = jsonschema.Parse(text, named)
	}
	if err != nil {
		return nil, err
	}
	if err := checkText(s.Text(), size); err != nil {
		return nil, fmt.Errorf("after formatting: %w", err)
	}
	return s, nil
}

func indexReferences(refs []Reference) (named map[string]string, size int, err error) {
	named = map[string]string{}
	for _, ref := range refs {
		if _, ok := named[ref.Name]; ok {
			continue
		}
		if len(named) == MaxReferences {
			return nil, 0, fmt.Errorf("more than %d references", MaxReferences)
		}
		if err := checkText(ref.Text, size); err != nil {
			return nil, 0, fmt.Errorf("reference %q: %w", ref.Name, err)
		}
		named[ref.Name] = ref.Text
		size += len(ref.Text)
	}
	return named, size, nil
}

func checkText(text string, referencedBytes int) error {
	switch {
	case len(text) > MaxBytes:
		return fmt.Errorf("the schema is larger than %d bytes", MaxBytes)
	case len(text)+referencedBytes > MaxTotalBytes:
		return fmt.Errorf("the schema and its references are larger than %d bytes", MaxTotalBytes)
	case strings.TrimSpace(text) == "":
		return errors.New("the schema is empty")
	case !utf8.ValidString(text):
		return errors.New("the schema is not valid UTF-8")
	}
	return nil
}

// classify, when deferred, wraps an error in kind and bounds its length. It also turns a panic into such an error,
// because the libraries run on untrusted input.
func classify(kind error, err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("internal error: %v", r)
	}
	if *err != nil {
		*err = fmt.Errorf("%w: %s", kind, format.Shorten((*err).Error()))
	}
}

// Conforms returns ErrInvalid if Confluent's registry and serializers cannot parse the schema, although Parse can.
func (s *Schema) Conforms() (err error) {
	defer classify(ErrInvalid, &err)
	if a, ok := s.parsed.(*avro.Schema); ok {
		return a.Flaw()
	}
	return nil
}

// Lax reports whether the schema or a reference relies on what Confluent's registry tolerates and strict parsers may
// refuse, such as a hyphen in a namespace or an undeclared Protobuf option.
func (s *Schema) Lax() bool { return s.parsed.Lax() }

// Equivalent reports whether two schemas are spellings of one schema. For Avro it ignores the order of attributes and
// aliases, attributes without effect, the spelling of numbers, and whether a type is defined in place or by a
// reference. For other formats it does not cover references.
func (s *Schema) Equivalent(other *Schema) bool {
	return s.typ == other.typ && s.parsed.Identity() == other.parsed.Identity()
}

// Unparsed returns the form in which to store an imported schema that Parse refuses. It reports false for text that
// Confluent's registry cannot hold either. That registry imports any JSON as a JSON schema, and its Protobuf parser
// accepts more than compilers do.
func Unparsed(t Type, text string) (stored string, ok bool) {
	var compact bytes.Buffer
	switch {
	case checkText(text, 0) != nil:
	case t == Protobuf:
		return text, true
	case t == JSON && json.Compact(&compact, []byte(text)) == nil:
		return compact.String(), true
	}
	return "", false
}

// Type returns the schema's format.
func (s *Schema) Type() Type { return s.typ }

// Text returns the form to store: compact JSON, or Protobuf source without comments. Parsing it gives the same Text.
// Protobuf source with undeclared options or missing imports stays as it is.
func (s *Schema) Text() string { return s.parsed.Text() }

// Name returns the full name of the Avro type or of the first Protobuf message, or the title of a JSON schema.
func (s *Schema) Name() string { return s.parsed.Name() }

// Fields returns the field names of an Avro record or of all top-level Protobuf messages, or the properties of a JSON
// object. It does not look into nested types.
func (s *Schema) Fields() []string { return s.parsed.Fields() }

// MemoryBytes estimates the memory of the parsed schema with its references, which can be many times their text.
func (s *Schema) MemoryBytes() int {
	n := 1<<10 + s.parsed.MemoryBytes()
	for _, ref := range s.refs {
		n += len(ref.Name) + len(ref.Text)
	}
	return n
}

// Fingerprint is a hash of Type and Text. It does not cover references.
func (s *Schema) Fingerprint() [32]byte {
	return sha256.Sum256([]byte(string(s.typ) + "\x00" + s.Text()))
}

// Normalize returns an equivalent schema in which the parts whose order has no meaning are sorted.
func (s *Schema) Normalize() (*Schema, error) {
	text, err := s.parsed.Normalized()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if text == s.Text() {
		return s, nil
	}
	return Parse(s.typ, text, s.refs)
}

// Resolved returns an Avro schema with the types of its references defined in place, and the Text of any other schema.
// It returns ErrInvalid if the result would exceed the limits on nesting or names.
func (s *Schema) Resolved() (text string, err error) {
	defer classify(ErrInvalid, &err)
	if a, ok := s.parsed.(*avro.Schema); ok {
		return a.Resolved()
	}
	return s.Text(), nil
}

// Serialized returns a Protobuf schema as a FileDescriptorProto in base64, and the Text of any other schema.
func (s *Schema) Serialized() string {
	if p, ok := s.parsed.(*protobuf.Schema); ok {
		return p.Serialized()
	}
	return s.Text()
}
