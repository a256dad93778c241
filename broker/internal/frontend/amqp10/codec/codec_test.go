package codec

import (
	"bytes"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// The encodings are from part 1 of the specification.
var scalars = map[string]any{
	"\x40": nil, "\x41": true, "\x42": false, "\x56\x01": true, "\x56\x00": false,
	"\x50\xff": uint8(255), "\x60\x01\x02": uint16(258),
	"\x43": uint32(0), "\x52\xff": uint32(255), "\x70\xff\xff\xff\xff": uint32(math.MaxUint32),
	"\x44": uint64(0), "\x53\xff": uint64(255), "\x80\x80\x00\x00\x00\x00\x00\x00\x00": uint64(1 << 63),
	"\x51\xff": int8(-1), "\x61\xff\xfe": int16(-2), "\x54\x80": int32(-128),
	"\x71\x80\x00\x00\x00": int32(math.MinInt32),
	"\x55\xff":             int64(-1), "\x81\x00\x00\x00\x01\x00\x00\x00\x00": int64(1 << 32),
	"\x72\x3f\xc0\x00\x00": float32(1.5), "\x82\xbf\xf8\x00\x00\x00\x00\x00\x00": -1.5,
	"\x73\x00\x00\x20\xac": Char('€'), "\x83\x00\x00\x01\x31\x67\xad\xb8\xa1": Timestamp(1311704463521),
	"\x980123456789abcdef": UUID([]byte("0123456789abcdef")),
	"\xa0\x00":             []byte{}, "\xb0\x00\x00\x00\x01x": []byte("x"), "\xa1\x02hi": "hi",
	"\xb3\x00\x00\x00\x01s": Symbol("s"),
	"\x74abcd":              Value("\x74abcd"),
	"\xf0\x00\x00\x00\x05\xff\xff\xff\xff\x40": Value("\xf0\x00\x00\x00\x05\xff\xff\xff\xff\x40"),
}

var invalid = []string{
	"", "\x01", "\x46", "\xa2\x00", "\x70\x00", "\xa1\x02x", "\xb0\xff\xff\xff\xff", "\x00\x53\x10", "\xc0\x00",
	"\xc0\x02\x02\x40", "\xc0\x03\x01\x40\x40", "\xc1\x02\x01\x40", "\xd0\x00\x00\x00\x04\xff\xff\xff\xff",
	"\xe0\x03\x02\x50\x01", "\xe0\x03\x00\xa3\x09", strings.Repeat("\x00\x44", MaxDepth+1) + "\x40",
}

func TestScalars(t *testing.T) {
	for encoded, want := range scalars {
		for _, b := range [][]byte{[]byte(encoded), Append(nil, want)} {
			if v, rest, err := Split(b); err != nil || len(rest) > 0 || !reflect.DeepEqual(v.Scalar(), want) {
				t.Errorf("%x: got %#v and %v, want %#v", b, v.Scalar(), err, want)
			}
		}
	}
}

func TestInvalidValues(t *testing.T) {
	var deep any
	for range MaxDepth + 1 {
		deep = []any{deep}
	}
	for _, b := range append(invalid, string(Append(nil, deep))) {
		if _, _, err := Split([]byte(b)); err == nil {
			t.Errorf("%x was accepted", b)
		}
	}
}

func TestComposite(t *testing.T) {
	fields := []any{"id", nil, []Symbol{"a", "b"}, Map{Symbol("k"), "v"}, "not a number"}
	for _, v := range []Value{Open.With(fields...), Append([]byte("\x00\xa3\x0eamqp:open:list"), fields)} {
		d, f := v.Composite()
		if d != Open || f.Text() != "id" || f.Uint(7) != 7 || !f.Next().Has("b") || f.Next().Lookup("k").Text() != "v" ||
			f.Err != nil {
			t.Errorf("%x was misread: %v", v, f.Err)
		}
		if f.Uint(0); f.Err == nil {
			t.Error("a string was read as a number")
		}
	}
}

// walk calls each accessor, and checks that all parts of a valid value are valid.
func walk(t *testing.T, v Value) {
	if _, rest, err := Split(Append(nil, v.Scalar())); err != nil || len(rest) > 0 {
		t.Fatalf("%x does not encode as one value: %v", v, err)
	}
	v.Has("a")
	if _, inner := v.Described(); len(inner) < len(v) {
		walk(t, inner)
	}
	for item := range v.Items() {
		walk(t, item)
	}
	for key, item := range v.Entries() {
		walk(t, key)
		walk(t, item)
	}
}

func FuzzSplit(f *testing.F) {
	for _, b := range append(slices.Sorted(maps.Keys(scalars)), invalid...) {
		f.Add([]byte(b))
	}
	f.Add([]byte(Source.With([]Symbol{"a"}, Map{"k", []any{true}})))
	f.Fuzz(func(t *testing.T, b []byte) {
		if v, _, err := Split(b); err == nil {
			walk(t, v)
		}
	})
}

func FuzzReadFrame(f *testing.F) {
	const limit = 512
	f.Add([]byte(EmptyFrame))
	f.Add(append(AppendFrame(nil, 1, 1, Transfer, uint32(0), []byte("tag")), 'x'))
	f.Fuzz(func(t *testing.T, b []byte) {
		frame, err := ReadFrame(bytes.NewReader(b), limit, func(n int) error {
			if n > limit {
				t.Fatalf("reserved %d bytes", n)
			}
			return nil
		})
		for err == nil && len(frame.rest) > 0 {
			walk(t, frame.Next())
		}
	})
}
