// Package keyid gives all spellings of a decoded key the same bytes, its ID.
//
// An ID has the key's values, and then a hash of its shape. The shape is the name of the key's record, and the names
// and classes of its fields. Integers and decimals are one class, and so are the units and texts of a timestamp.
//
// # Invariants
//
//  1. An ID depends on no order of fields or map entries, and on nothing in the table.
//  2. Keys that differ have different IDs, also where a column or a decoder rounds.
//  3. IDs and shapes are stored formats, which TestStoredIDs fixes.
//  4. Integers, timestamps and strings keep their order, so that the bounds of a file can rule out new keys.
package keyid

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

const (
	// An ID of more than bytesMax is replaced by its first keptBytes and its SHA-256.
	bytesMax, keptBytes = 128, 16
	shapeBytes          = 8
)

// Syntax is the kind of a key's payload.
type Syntax int

// The syntaxes.
const (
	Binary Syntax = iota
	// TypedJSON was written from values of the schema's types.
	TypedJSON
	// PlainJSON may have numbers with more digits than the schema's floats.
	PlainJSON
)

// Encoder makes the IDs of the keys of one type. It is not safe for concurrent use.
type Encoder struct {
	root   encode
	syntax Syntax
	shape  [shapeBytes]byte
	text   string
	state  state
}

// state is what the encoding of one key has found.
type state struct {
	out            []byte
	varies, scaled bool
	styles         Styles
	fractions      uint32
	// floats has the floats of a key in PlainJSON. It is nil for other keys.
	floats map[float]bool
}

type float struct {
	value float64
	bits  int
}

// NewEncoder takes the full name of the type, since customer 1 and order 1 are two keys, also in one topic.
func NewEncoder(name string, t *typed.Type, syntax Syntax) *Encoder {
	hash := sha256.New()
	p := planner{shape: hash, json: syntax != Binary}
	p.styled = syntax != TypedJSON && (name == "" || strings.HasSuffix(name, "Key"))
	e := &Encoder{syntax: syntax, root: p.plan(t)}
	if class, _ := p.logical(t); class != "" {
		name = "" // The name of a logical type only says how a value is spelled.
	}
	fmt.Fprintf(hash, "%q", name)
	copy(e.shape[:], hash.Sum(nil))
	e.text = fmt.Sprintf("%x", e.shape)
	e.release()
	return e
}

// release drops the memory that a large key has taken.
func (e *Encoder) release() {
	e.state = state{}
	if e.syntax == PlainJSON {
		e.state.floats = map[float]bool{}
	}
}

// Identity describes a key.
type Identity struct {
	// ID is valid until the Encoder's next call.
	ID    []byte
	Shape string
	// Layout is a hash of the whitespace and the member names of a key in JSON, and otherwise 0.
	Layout uint32
	// Varies is set if writers spell one of the key's values in several ways.
	Varies bool
	// Scaled is set if a value depends on a logical type, such as on its scale or unit.
	Scaled bool
	// Styles are those of the plain strings. Fractions is a hash of the lengths of their times' fractions, or 0.
	Styles    Styles
	Fractions uint32
}

// Identify takes a payload with its decoded value.
func (e *Encoder) Identify(v typed.Value, payload []byte) Identity {
	s := &e.state
	*s = state{out: s.out[:0], floats: s.floats}
	clear(s.floats)
	e.root(s, v)
	var layout uint32
	if e.syntax != Binary {
		end := len(s.out)
		rounded := s.appendLayout(payload)
		layout = crc32.ChecksumIEEE(s.out[end:]) | 1
		s.out = s.out[:end]
		if rounded {
			tree, _ := parseJSON(bytes.TrimPrefix(payload, []byte("\uFEFF"))) // The decoder has accepted it.
			s.appendRounded(tree, [sha256.Size]byte{})
		}
	}
	s.out = append(s.out, e.shape[:]...)
	if len(s.out) > bytesMax {
		sum := sha256.Sum256(s.out)
		s.out = append(s.out[:keptBytes], sum[:]...)
	}
	id := Identity{ID: s.out, Shape: e.text, Layout: layout, Varies: s.varies, Scaled: s.scaled,
		Styles: s.styles, Fractions: s.fractions}
	if cap(s.out) > 8*bytesMax {
		e.release()
	}
	return id
}
