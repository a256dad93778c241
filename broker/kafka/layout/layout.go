// Package layout walks over Kafka requests before they are decoded.
//
// kmsg trusts the lengths in a request. If a request claims more elements or tags than it has, kmsg allocates, or
// loops, for as many: a request of 50 bytes may cost minutes. The walk follows the request's layout (text.go) and finds
// whether all that is claimed is there. Its time is linear in the request's length, and it does not allocate.
package layout

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// ErrMalformed is wrapped by the errors of Check.
var ErrMalformed = errors.New("invalid array or field length")

// field is one field of a layout.
type field struct {
	kind     byte // a letter of layoutText; 'f': fixed
	size     int  // of 'f', in bytes
	min, max int16
	tag      int // -1: none
	sub      []field
}

type layout struct {
	flexible int16 // the first flexible version; -1: none
	fields   []field
}

// layouts are by API key. Parsing checks nothing: the text is a constant of this program, and the tests read all of it.
var layouts = parseLayouts()

func parseLayouts() map[int16]layout {
	out := map[int16]layout{}
	for line := range strings.Lines(strings.TrimSpace(layoutText)) {
		parts := strings.SplitN(strings.TrimSpace(line), " ", 4)
		key, _ := strconv.Atoi(parts[0])
		l := layout{flexible: -1}
		if parts[2] != "-" {
			l.flexible = int16(number(parts[2], -1))
		}
		if len(parts) == 4 {
			l.fields, _ = parseFields(parts[3])
		}
		out[int16(key)] = l
	}
	return out
}

// number returns otherwise if s is not a number.
func number(s string, otherwise int) int {
	n, err := strconv.Atoi(s)
	if err != nil {
		return otherwise
	}
	return n
}

// parseFields reads the fields of a struct, up to the bracket that ends it. rest begins with that bracket.
func parseFields(s string) (fields []field, rest string) {
	for s = strings.TrimLeft(s, " "); s != "" && s[0] != ']' && s[0] != '}' && s[0] != '>'; s = strings.TrimLeft(s, " ") {
		f := field{kind: s[0], max: 1<<15 - 1, tag: -1}
		s = s[1:]
		switch f.kind {
		case '?':
			s = s[1:] // the brace
			fallthrough
		case '[', '{', '<':
			f.sub, s = parseFields(s)
			s = s[1:]
		case 'u':
			f.kind, f.size = 'f', 16
		case 's', 'b':
		default:
			f.kind, f.size = 'f', int(f.kind-'0')
		}
		s = f.limits(s)
		fields = append(fields, f)
	}
	return fields, s
}

// limits reads the versions or the tag that may follow a field, and returns the rest of s.
func (f *field) limits(s string) string {
	end := strings.IndexAny(s, " ]}>")
	if end < 0 {
		end = len(s)
	}
	switch text := s[:end]; {
	case strings.HasPrefix(text, "@"):
		low, high, _ := strings.Cut(text[1:], "-")
		f.min, f.max = int16(number(low, 0)), int16(number(high, 1<<15-1))
	case strings.HasPrefix(text, "#"):
		f.tag = number(text[1:], -1)
	}
	return s[end:]
}

// producePartitionsMax bounds the topics and partitions of one produce request. Such a request may be large because of
// its records, but not because of its arrays.
const producePartitionsMax = 20000

// An answer may quote a topic's name in an error for each of its partitions. repeatedMax bounds the bytes that would
// come of that, beyond usualName for each element.
const repeatedMax, usualName = 16 << 20, 64

const produceKey = 0

// Known says whether there is a layout for the API.
func Known(key int16) bool {
	_, ok := layouts[key]
	return ok
}

// Check returns an error that wraps ErrMalformed if a request claims more than it has, or has a long name before very
// many elements. An API that is not Known is not checked. body begins after the header.
func Check(key, version int16, body []byte) error {
	_, err := Measure(key, version, body)
	return err
}

// These estimate what kmsg allocates for an element of an array, and for a tagged field, in bytes.
const scalarBytes, structBytes, tagBytes = 16, 64, 256

// Measure is Check, and also estimates the memory that decoding allocates for arrays and tagged fields, in bytes.
func Measure(key, version int16, body []byte) (decodedBytes int64, _ error) {
	l, ok := layouts[key]
	if !ok {
		return 0, nil
	}
	w := walker{b: body, version: version, flexible: l.flexible >= 0 && version >= l.flexible, left: len(body)}
	if key == produceKey {
		w.left = producePartitionsMax
	}
	w.fields(l.fields)
	if w.bad {
		return 0, fmt.Errorf("API key %d version %d: %w", key, version, ErrMalformed)
	}
	return w.decoded, nil
}

// walker steps over encoded fields. Once something does not fit, bad is set and nothing more is there.
type walker struct {
	b        []byte
	version  int16
	flexible bool
	left     int   // elements of arrays and tagged fields that may still come
	name     int   // the length of the longest string so far, in the structs that the walk is in
	repeated int   // see repeatedMax
	decoded  int64 // see Measure
	bad      bool
}

func (w *walker) fail() { w.b, w.bad = nil, true }

// fields walks over a struct.
func (w *walker) fields(fields []field) {
	outer := w.name
	for i := range fields {
		if f := &fields[i]; f.tag < 0 && f.min <= w.version && w.version <= f.max && !w.bad {
			w.value(f)
		}
	}
	w.tags(fields)
	w.name = outer
}

func (w *walker) value(f *field) {
	switch f.kind {
	case 'f':
		w.skip(uint64(f.size))
	case 's':
		w.name = max(w.name, w.bytes(2))
	case 'b':
		w.bytes(4)
	case '<':
		outer := w.name
		for range w.array() {
			w.decoded += scalarBytes
			if w.value(&f.sub[0]); w.bad {
				return
			}
		}
		w.name = outer
	case '[':
		for range w.array() {
			w.decoded += structBytes
			if w.fields(f.sub); w.bad {
				return
			}
		}
	case '{':
		w.fields(f.sub)
	case '?':
		null := len(w.b) > 0 && w.b[0] == 0xff
		if w.skip(1); !null && !w.bad {
			w.fields(f.sub)
		}
	}
}

func (w *walker) skip(n uint64) {
	if n > uint64(len(w.b)) {
		w.fail()
		return
	}
	w.b = w.b[n:]
}

func (w *walker) uvarint() uint64 {
	v, n := binary.Uvarint(w.b)
	if n <= 0 || v > 1<<31 {
		w.fail()
		return 0
	}
	w.b = w.b[n:]
	return v
}

// length reads a length: a varint in flexible versions, else a number of width bytes. -1 is null.
func (w *walker) length(width int) int64 {
	if w.flexible {
		return int64(w.uvarint()) - 1
	}
	if len(w.b) < width {
		w.fail()
		return -1
	}
	var n int64
	if width == 2 {
		n = int64(int16(binary.BigEndian.Uint16(w.b)))
	} else {
		n = int64(int32(binary.BigEndian.Uint32(w.b)))
	}
	w.b = w.b[width:]
	return n
}

// bytes steps over a string or bytes, and returns their length.
func (w *walker) bytes(width int) int {
	n := max(w.length(width), 0)
	w.skip(uint64(n))
	return int(n)
}

// array reads the number of elements of an array. Each element has a byte at least, so there cannot be more than bytes.
func (w *walker) array() int {
	n := w.length(4)
	switch {
	case w.bad || n <= 0:
		return 0
	case n > int64(w.left) || n > int64(len(w.b)):
		w.fail()
		return 0
	}
	w.left -= int(n)
	if w.repeated += int(n) * max(w.name-usualName, 0); w.repeated > repeatedMax {
		w.fail()
		return 0
	}
	return int(n)
}

// tags walks over the tagged fields at the end of a struct, and into those that are known.
func (w *walker) tags(fields []field) {
	if !w.flexible || w.bad {
		return
	}
	count := w.uvarint()
	if count > uint64(min(len(w.b)/2, w.left)) { // each has a number and a size
		w.fail()
		return
	}
	w.left -= int(count)
	for range count {
		number, size := w.uvarint(), w.uvarint()
		if w.bad || size > uint64(len(w.b)) {
			w.fail()
			return
		}
		inner := walker{b: w.b[:size], version: w.version, flexible: true, left: w.left}
		for i := range fields {
			if f := &fields[i]; f.tag >= 0 && uint64(f.tag) == number {
				inner.value(f)
			}
		}
		w.left = inner.left
		w.decoded += tagBytes + inner.decoded
		w.b = w.b[size:]
		if inner.bad {
			w.fail()
			return
		}
	}
}
