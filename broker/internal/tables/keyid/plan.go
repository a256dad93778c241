package keyid

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// encode appends a value. No result is the beginning of another.
type encode func(*state, typed.Value)

// attempt is an encode that appends nothing and returns false if a value is malformed.
type attempt func(*state, typed.Value) bool

// planner writes the shape of the types for which it returns functions.
type planner struct {
	shape io.Writer
	json  bool
	// styled is set if the key may be Debezium's, in a schema without its logical types.
	styled bool
}

func sourceOf(t *typed.Type) *typed.Source { return cmp.Or(t.Source, &typed.Source{}) }

func (p planner) plan(t *typed.Type) encode {
	class, logical := p.logical(t)
	if logical != nil {
		fmt.Fprint(p.shape, class)
		p.shape = io.Discard
	}
	physical := p.physical(t)
	return func(s *state, v typed.Value) {
		if v.Null {
			s.tag(tagNull)
			return
		}
		if logical != nil {
			s.scaled = true
			appended := logical(s, v)
			if appended {
				return
			}
			s.tag(tagMalformed)
		}
		physical(s, v)
	}
}

// fractionZeros matches the trailing zeros of a fraction, and its point if nothing else remains.
var fractionZeros = regexp.MustCompile(`(?:\.|(\.\d*[1-9]))0*([Z+-])`)

// logical returns nothing unless the values of a type stand for others.
func (p planner) logical(t *typed.Type) (class string, _ attempt) {
	if read := columns.ExactDecimal(t); read != nil {
		varies := t.Kind != typed.Binary && (t.Kind != typed.Decimal || p.json)
		return "number", func(s *state, v typed.Value) bool {
			s.varies = s.varies || varies
			unscaled, scale := read(v)
			if unscaled != nil {
				s.appendDecimal(newDecimal(unscaled.String(), -scale))
			}
			return unscaled != nil
		}
	}
	if kind, read := columns.ExactTemporal(t); read != nil {
		mayBeText := t.Kind == typed.String || t.Kind == kind && p.json
		return fmt.Sprint("temporal", int(kind)), func(s *state, v typed.Value) bool {
			at, ok := read(v)
			s.varies = s.varies || mayBeText && kind != typed.Date || at.Infinity != 0
			if ok {
				s.appendInt(at.Infinity)
				s.appendInt(at.Seconds)
				s.appendInt(at.Nanos)
			}
			return ok
		}
	}
	switch name := sourceOf(t).Logical; {
	case t.Kind != typed.String:
	case name == typed.JSONBytes:
		return "bytes", func(s *state, v typed.Value) bool {
			decoded, err := base64.StdEncoding.AppendDecode(nil, v.Bytes)
			if err == nil {
				s.appendBytes(decoded)
			}
			return err == nil
		}
	case name == "io.debezium.data.Json": // MySQL's snapshots have spaces, and its binlog has none.
		return "json", func(s *state, v typed.Value) bool {
			s.varies = true
			valid := json.Valid(v.Bytes)
			if valid {
				s.appendJSON(v.Bytes)
			}
			return valid
		}
	case name == "io.debezium.time.ZonedTime": // In PostgreSQL, times with different zones are never equal.
		return "zoned time", func(s *state, v typed.Value) bool {
			s.varies = true
			s.appendBytes(fractionZeros.ReplaceAll(v.Bytes, []byte("$1$2")))
			return true
		}
	}
	return "", nil
}

func (p planner) physical(t *typed.Type) encode {
	switch t.Kind {
	case typed.Struct:
		return p.structure(t)
	case typed.List:
		return p.list(t)
	case typed.Map:
		return p.mapping(t)
	}
	class, primitive := "bytes", func(s *state, v typed.Value) { s.appendBytes(v.Bytes) }
	integer := func(s *state, v typed.Value) { s.appendInt(v.Int) }
	switch {
	case t.Kind == typed.Bool:
		class, primitive = "boolean", integer
	case t.Kind == typed.Int || t.Kind == typed.Long:
		class, primitive = "number", integer
	case t.Kind == typed.Float:
		class, primitive = "float", func(s *state, v typed.Value) { s.appendFloat(v.Float, 32) }
	case t.Kind == typed.Double:
		class, primitive = "float", func(s *state, v typed.Value) { s.appendFloat(v.Float, 64) }
	case sourceOf(t).Form != typed.Plain:
		class, primitive = "json", func(s *state, v typed.Value) { s.appendJSON(v.Bytes) }
	case t.Kind == typed.String:
		class, primitive = "string", func(s *state, v typed.Value) {
			if p.styled {
				s.noteStyle(v.Bytes)
			}
			s.appendBytes(v.Bytes)
		}
	}
	fmt.Fprint(p.shape, class)
	return primitive
}

func (p planner) structure(t *typed.Type) encode {
	var order []int
	undeclared := -1
	for i, f := range t.Fields {
		if sourceOf(f.Type).Form == typed.Undeclared {
			undeclared = i
		} else {
			order = append(order, i)
		}
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(t.Fields[a].Name, t.Fields[b].Name) })
	fields := make([]encode, len(t.Fields))
	fmt.Fprint(p.shape, "struct", len(order))
	for _, i := range order {
		fmt.Fprintf(p.shape, "%q", t.Fields[i].Name)
		fields[i] = p.plan(t.Fields[i].Type)
	}
	return func(s *state, v typed.Value) {
		s.tag(tagNested)
		for _, i := range order {
			fields[i](s, v.Items[i])
		}
		if undeclared >= 0 && !v.Items[undeclared].Null {
			s.appendJSON(v.Items[undeclared].Bytes)
		}
		if len(v.Bytes) > 0 { // A Protobuf message has fields that its schema lacks.
			s.appendBytes(v.Bytes)
		}
		s.tag(tagEnd)
	}
}

func (p planner) list(t *typed.Type) encode {
	fmt.Fprint(p.shape, "list")
	element := p.plan(t.Element)
	return func(s *state, v typed.Value) {
		s.tag(tagNested)
		for _, item := range v.Items {
			element(s, item)
		}
		s.tag(tagEnd)
	}
}

func (p planner) mapping(t *typed.Type) encode {
	fmt.Fprint(p.shape, "map")
	key := p.plan(t.Key)
	element := p.plan(t.Element)
	return func(s *state, v typed.Value) {
		s.tag(tagNested)
		start := len(s.out)
		var entries [][]byte
		for entry := range slices.Chunk(v.Items, 2) {
			key(s, entry[0])
			element(s, entry[1])
			entries = append(entries, bytes.Clone(s.out[start:]))
			s.out = s.out[:start]
		}
		slices.SortFunc(entries, bytes.Compare)
		for _, entry := range entries {
			s.out = append(s.out, entry...)
		}
		s.varies = s.varies || len(entries) > 1
		s.tag(tagEnd)
	}
}
