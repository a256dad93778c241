// Package wire encodes the part of Pulsar's binary protocol that the broker uses.
//
// Messages are structs whose tags give the Protocol Buffers field number, followed by "!" if the field is required.
// Other fields are left out when they are zero or nil. Unknown fields are skipped. Decoded byte slices share the input.
package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
)

// ElementsMax limits the elements of all repeated fields in a message.
const ElementsMax = 100_000

// ErrMalformed is wrapped by all decoding errors.
var ErrMalformed = errors.New("malformed data")

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrMalformed, fmt.Sprintf(format, args...))
}

// field is an encoded field. bytes is nil unless its type is BytesType.
type field struct {
	number protowire.Number
	kind   protowire.Type
	value  uint64
	bytes  []byte
}

func (f *field) cut(b []byte) (rest []byte, err error) {
	var n int
	if f.number, f.kind, n = protowire.ConsumeTag(b); n < 0 {
		return nil, malformed("invalid field tag")
	}
	switch b, f.value, f.bytes = b[n:], 0, nil; f.kind {
	case protowire.VarintType:
		f.value, n = protowire.ConsumeVarint(b)
	case protowire.BytesType:
		f.bytes, n = protowire.ConsumeBytes(b)
	case protowire.Fixed64Type:
		f.value, n = protowire.ConsumeFixed64(b)
	case protowire.Fixed32Type:
		n = protowire.ConsumeFieldValue(f.number, f.kind, b)
	default:
		n = -1
	}
	if n < 0 {
		return nil, malformed("invalid field %d", f.number)
	}
	return b[n:], nil
}

// layout describes a struct by the indexes of its fields.
type layout struct {
	numbers  []protowire.Number
	required uint64
}

var layouts sync.Map // reflect.Type -> *layout

func layoutOf(t reflect.Type) *layout {
	if l, ok := layouts.Load(t); ok {
		return l.(*layout)
	}
	l := new(layout)
	for i := range t.NumField() {
		tag, required := strings.CutSuffix(t.Field(i).Tag.Get("pb"), "!")
		n, err := strconv.Atoi(tag)
		if err != nil {
			panic(fmt.Sprintf("%s.%s has no field number", t, t.Field(i).Name))
		}
		if l.numbers = append(l.numbers, protowire.Number(n)); required {
			l.required |= 1 << i
		}
	}
	layouts.Store(t, l)
	return l
}

// Unmarshal decodes b into the struct that message points to. No message contains itself, so nesting is bounded.
func Unmarshal(b []byte, message any) error {
	return new(decoder).message(b, reflect.ValueOf(message).Elem())
}

type decoder struct{ elements int }

func (d *decoder) message(b []byte, v reflect.Value) (err error) {
	l := layoutOf(v.Type())
	missing := l.required
	for f := (field{}); len(b) > 0; {
		if b, err = f.cut(b); err != nil {
			return err
		}
		if i := slices.Index(l.numbers, f.number); i >= 0 {
			missing &^= 1 << i
			if err := d.value(f, v.Field(i)); err != nil {
				return err
			}
		}
	}
	if missing != 0 {
		return malformed("%s lacks %s", v.Type().Name(), v.Type().Field(bits.TrailingZeros64(missing)).Name)
	}
	return nil
}

func repeated(v reflect.Value) bool {
	return v.Kind() == reflect.Slice && v.Type().Elem().Kind() != reflect.Uint8
}

func (d *decoder) value(f field, v reflect.Value) error {
	switch kind, number, text := v.Kind(), f.kind == protowire.VarintType, f.kind == protowire.BytesType; {
	case number && v.CanInt():
		v.SetInt(int64(f.value))
	case number && v.CanUint():
		v.SetUint(f.value)
	case number && kind == reflect.Bool:
		v.SetBool(f.value != 0)
	case f.kind == protowire.Fixed64Type && kind == reflect.Float64:
		v.SetFloat(math.Float64frombits(f.value))
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return d.value(f, v.Elem())
	case repeated(v):
		return d.element(f, v)
	case text && kind == reflect.String:
		v.SetString(string(f.bytes))
	case text && kind == reflect.Slice:
		v.SetBytes(f.bytes)
	case text && kind == reflect.Struct:
		return d.message(f.bytes, v)
	default:
		return malformed("field %d has the wrong type", f.number)
	}
	return nil
}

func (d *decoder) element(f field, list reflect.Value) error {
	if f.bytes != nil && list.Type().Elem().Kind() == reflect.Int64 {
		return d.packed(f.bytes, list)
	}
	if d.elements++; d.elements > ElementsMax {
		return malformed("more than %d elements", ElementsMax)
	}
	list.Grow(1)
	list.SetLen(list.Len() + 1)
	return d.value(f, list.Index(list.Len()-1))
}

func (d *decoder) packed(b []byte, list reflect.Value) error {
	for len(b) > 0 {
		value, n := protowire.ConsumeVarint(b)
		if n < 0 {
			return malformed("invalid packed number")
		}
		if err := d.element(field{value: value}, list); err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}

// Marshal appends the struct that message points to.
func Marshal(b []byte, message any) []byte { return appendMessage(b, reflect.ValueOf(message).Elem()) }

func appendMessage(b []byte, v reflect.Value) []byte {
	l := layoutOf(v.Type())
	for i, n := range l.numbers {
		if f := v.Field(i); l.required&(1<<i) != 0 || !f.IsZero() {
			b = appendValue(b, n, f)
		}
	}
	return b
}

func appendValue(b []byte, n protowire.Number, v reflect.Value) []byte {
	switch kind := v.Kind(); {
	case v.CanInt():
		return appendNumber(b, n, uint64(v.Int()))
	case v.CanUint():
		return appendNumber(b, n, v.Uint())
	case kind == reflect.Bool:
		return appendNumber(b, n, protowire.EncodeBool(v.Bool()))
	case kind == reflect.Float64:
		return protowire.AppendFixed64(protowire.AppendTag(b, n, protowire.Fixed64Type), math.Float64bits(v.Float()))
	case kind == reflect.Pointer:
		return appendValue(b, n, v.Elem())
	case kind == reflect.String:
		return appendText(b, n, v.String())
	case repeated(v):
		for i := range v.Len() {
			b = appendValue(b, n, v.Index(i))
		}
		return b
	case kind == reflect.Slice:
		return appendText(b, n, v.Bytes())
	}
	b = protowire.AppendTag(b, n, protowire.BytesType)
	return insertLength(appendMessage(b, v), len(b))
}

// insertLength puts the length of b[start:] before it.
func insertLength(b []byte, start int) []byte {
	var length [binary.MaxVarintLen64]byte
	return slices.Insert(b, start, binary.AppendUvarint(length[:0], uint64(len(b)-start))...)
}

func appendNumber(b []byte, n protowire.Number, v uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(b, n, protowire.VarintType), v)
}

func appendText[T string | []byte](b []byte, n protowire.Number, v T) []byte {
	return append(protowire.AppendVarint(protowire.AppendTag(b, n, protowire.BytesType), uint64(len(v))), v...)
}
