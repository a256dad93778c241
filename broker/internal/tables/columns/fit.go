package columns

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// A decoder's type depends only on its schema, but a table's columns depend on the schemas that came first, and Iceberg
// can hardly change a column's type. Fit stands between the two. It derives the type that Match and Evolve get, and a
// conversion of the values, by these rules:
//
//  1. A new column gets the most specific type, such as timestamp for Debezium's MicroTimestamp (logical.go).
//  2. An existing column keeps its meaning. A value is converted to it exactly, or the conversion fails.
//  3. A type that no rule fits stays as it is, so that Match refuses it.
//  4. A type without a Source stays as it is. Decoders give their types one only from feature.TableColumns on, so all
//     brokers of a cluster write the same rows.
//
// Where a column's type does not tell its meaning, its comment does (comments.go).

// MaxRowValues limits the values of one row, including nulls.
const MaxRowValues = 1 << 21

// ErrTooManyValues means that a row exceeds MaxRowValues.
var ErrTooManyValues = fmt.Errorf("the record has more than %d values, including nulls", MaxRowValues)

// maxAddedBytes limits the text that fitting adds to one row: that of decimals, and the copies in earlier columns.
const maxAddedBytes = 64 << 20

var errTooMuchText = fmt.Errorf("the record would grow by more than %d bytes", maxAddedBytes)

// Fitted is a type in the form that one schema of a table holds. It is not safe for concurrent use.
type Fitted struct {
	// Type is for Match and Evolve. After Evolve, the caller fits the original type again.
	Type *typed.Type

	convert converter
	fitter  *fitter
}

// Fit fits the type of a payload to the row of a table. It wraps ErrIncompatible, or returns an error of
// typed.Source.Reused.
func Fit(s *iceberg.Schema, t *typed.Type) (*Fitted, error) {
	f := &fitter{strict: KeyID(s) != 0, reused: sourceOf(t).Reused}
	return f.result(f.row(place{typ: &iceberg.StructType{FieldList: s.Fields()}}, t))
}

// FitColumn fits the fields of a struct to one column, whose Type is nil if it is new. It wraps ErrIncompatible.
func FitColumn(column iceberg.NestedField, t *typed.Type) (*Fitted, error) {
	f := &fitter{reused: sourceOf(t).Reused}
	return f.result(f.row(place{}.field(column), t))
}

// Convert turns a value of the original type into one of f.Type, which is valid until the next call. It must be called
// before the value's decoder is used again. It fails if a column cannot hold the value.
func (f *Fitted) Convert(v typed.Value) (typed.Value, error) {
	f.fitter.reset()
	return f.convert.apply(v)
}

// ErrIncomplete means that a row has all of its values, but lacks one in an earlier column of its field.
var ErrIncomplete = errors.New("the value is in another column")

// Incomplete wraps ErrIncomplete if that applies to the result of Convert. It must be called before Release.
func (f *Fitted) Incomplete() error {
	if f.fitter.unfilled == nil {
		return nil
	}
	return fmt.Errorf("the column %.100q cannot hold the new type of its field, so it is null: %w",
		strings.Join(f.fitter.unfilled, "."), ErrIncomplete)
}

// Release frees the memory of Convert's result.
func (f *Fitted) Release() { f.fitter.reset() }

// converter converts a value that is not null, and does not change its argument. Nil leaves values as they are.
type converter func(typed.Value) (typed.Value, error)

func (c converter) apply(v typed.Value) (typed.Value, error) {
	if c == nil || v.Null {
		return v, nil
	}
	return c(v)
}

// form is the result of fitting a part of a type.
type form struct {
	typ     *typed.Type
	convert converter
	// doc is the comment that a new column needs.
	doc string
}

// after returns a form that applies first before its own conversion.
func (r form) after(first converter) form {
	return form{r.typ, func(v typed.Value) (typed.Value, error) {
		v, err := first(v)
		if err != nil {
			return v, err
		}
		return r.convert.apply(v)
	}, r.doc}
}

// place is a column, or the row.
type place struct {
	// typ is nil for a new column.
	typ iceberg.Type
	// doc is the comment of the column, or of the list or map that it is part of.
	doc  string
	path []string
}

func (p place) field(f iceberg.NestedField) place {
	return place{f.Type, f.Doc, append(slices.Clip(p.path), f.Name)}
}

// element returns the place of a list's elements or a map's values.
func (p place) element() place {
	switch t := p.typ.(type) {
	case *iceberg.ListType:
		p.typ = t.Element
	case *iceberg.MapType:
		p.typ = t.ValueType
	default:
		p.typ = nil
	}
	return p
}

// siblings returns the fields of a struct, and none for any other place.
func (p place) siblings() *siblings {
	if t, ok := p.typ.(*iceberg.StructType); ok {
		return newSiblings(t.FieldList, len(p.path) == 0)
	}
	return newSiblings(nil, false)
}

// kind is 0 for a new column, and for a type that only other programs create.
func (p place) kind() typed.Kind {
	switch p.typ.(type) {
	case nil:
		return 0
	case *iceberg.StructType:
		return typed.Struct
	case *iceberg.ListType:
		return typed.List
	case *iceberg.MapType:
		return typed.Map
	}
	t, _ := Primitive(p.typ)
	return t.Kind
}

// accepts reports whether the column holds the values of t, or can evolve to do so.
func (p place) accepts(t *typed.Type) bool {
	var m matcher
	_, _, err := m.match(p.typ, 0, t, slices.Clip(p.path))
	return err == nil
}

// cannotHold returns the error for one value.
func (p place) cannotHold(format string, args ...any) error {
	return fmt.Errorf("the column %.100q cannot hold %s", strings.Join(p.path, "."), fmt.Sprintf(format, args...))
}

// fitter has the error of fitting a type, and the buffer for its converted values.
type fitter struct {
	// strict is set for a table that has never held logical types as they are encoded. A date does not fit a column of
	// integers there, because the column's other values mean something else.
	strict bool
	reused func(typed.FieldNumber, string, string) (bool, error)
	// unfilled is the path of an earlier column that could not hold a value of the current row.
	unfilled []string

	err        error
	buffer     []typed.Value
	valuesLeft int
	bytesLeft  int
}

func (f *fitter) result(r form) (*Fitted, error) {
	if f.err != nil {
		return nil, f.err
	}
	return &Fitted{Type: r.typ, convert: r.convert, fitter: f}, nil
}

func (f *fitter) reset() {
	clear(f.buffer)
	f.unfilled = nil
	f.buffer, f.valuesLeft, f.bytesLeft = f.buffer[:0], MaxRowValues, maxAddedBytes
}

// added counts a value that the payload does not contain, and returns it.
func (f *fitter) added(v typed.Value) (_ typed.Value, err error) {
	f.valuesLeft--
	f.bytesLeft -= len(v.Bytes)
	err = f.exceeded()
	for i := 0; i < len(v.Items) && err == nil; i++ {
		_, err = f.added(v.Items[i])
	}
	return v, err
}

// exceeded returns an error if the row is beyond a limit.
func (f *fitter) exceeded() error {
	switch {
	case f.valuesLeft < 0:
		return ErrTooManyValues
	case f.bytesLeft < 0:
		return errTooMuchText
	}
	return nil
}

// nulls returns n null values.
func (f *fitter) nulls(n int) ([]typed.Value, error) {
	const bufferValues = 256
	f.valuesLeft -= n
	if f.valuesLeft < 0 {
		return nil, ErrTooManyValues
	}
	var values []typed.Value
	if start := len(f.buffer); start+n <= bufferValues {
		f.buffer = slices.Grow(f.buffer, n)[:start+n]
		values = f.buffer[start:]
	} else {
		values = make([]typed.Value, n)
	}
	for i := range values {
		values[i] = typed.Value{Null: true}
	}
	return values, nil
}

// sourceOf returns the zero Source for a type that has none.
func sourceOf(t *typed.Type) *typed.Source {
	if t == nil || t.Source == nil {
		return &typed.Source{}
	}
	return t.Source
}

func (f *fitter) row(at place, t *typed.Type) form {
	switch s := sourceOf(t); {
	case t == nil || t.Kind != typed.Struct && t.Source == nil:
		return form{typ: t}
	case s.Form == typed.Union:
		return f.union(at, t)
	case isBranchOf(at, t):
		return f.asBranch(at, t)
	case t.Kind == typed.Struct:
		return f.record(at, t)
	case s.Form == typed.Empty || s.Form == typed.AlwaysNull: // Later fields become columns beside the column value.
		return form{typ: t}
	}
	return f.record(at, AsRow(t)).after(f.wrap)
}

// wrap returns a struct whose only field is v.
func (f *fitter) wrap(v typed.Value) (typed.Value, error) {
	items, err := f.nulls(1)
	if err == nil {
		items[0] = v
	}
	return typed.Value{Items: items}, err
}

func (f *fitter) fit(at place, t *typed.Type) form {
	if t == nil || len(at.path) > MaxDepth+1 {
		return form{typ: t}
	}
	s, kind := t.Source, at.kind()
	if s == nil {
		return f.parts(at, t)
	}
	if s.Expand != nil && kind >= typed.Struct {
		if expanded, convert := s.Expand(); expanded != nil {
			return f.fit(at, expanded).after(convert)
		}
	}
	if s.Form == typed.Union {
		return f.union(at, t)
	}
	if isBranchOf(at, t) {
		return f.asBranch(at, t)
	}
	if r, ok := f.fitLogical(at, t); ok {
		if r.typ.Kind == typed.String {
			return form{typ: r.typ, convert: f.added}.after(r.convert)
		}
		return r
	}
	if s.Form == typed.Empty && (at.typ == nil || kind == typed.Struct) {
		r := f.join(nil)
		r.doc = recordOf(s)
		return r
	}
	if r, ok := f.fitJSON(at, t); ok {
		return r
	}
	if r, ok := fitExactly(at, t); ok {
		return r
	}
	return f.parts(at, t)
}

// parts keeps the kind of t, and fits what it contains.
func (f *fitter) parts(at place, t *typed.Type) form {
	if t.Kind == typed.Struct {
		return f.record(at, t)
	}
	if t.Element == nil {
		return form{typ: t}
	}
	element := f.fit(at.element(), t.Element)
	r := form{typ: t, doc: element.doc}
	if element.typ != t.Element {
		r.typ = &typed.Type{Kind: t.Kind, Key: t.Key, Element: element.typ}
	}
	if element.convert == nil {
		return r
	}
	r.convert = func(v typed.Value) (typed.Value, error) {
		items, err := f.nulls(len(v.Items))
		for i := 0; i < len(items) && err == nil; i++ {
			items[i] = v.Items[i]
			if t.Kind == typed.List || i%2 == 1 {
				items[i], err = element.convert.apply(items[i])
			}
		}
		return typed.Value{Items: items}, err
	}
	return r
}
