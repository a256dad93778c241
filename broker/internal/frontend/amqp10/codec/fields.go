package codec

import (
	"errors"
	"fmt"
	"math"
)

// Fields reads the fields of a composite value in order. Missing fields are null. Check Err after the last one.
type Fields struct {
	// Err is the first fault.
	Err  error
	rest []byte
	read int
}

var errNotComposite = errors.New("expected a list of fields")

// Composite opens a described list. Null has the descriptor 0 and no fields.
func (v Value) Composite() (Descriptor, Fields) {
	d, list := v.Described()
	if !list.IsList() && !v.IsNull() {
		return d, Fields{Err: errNotComposite}
	}
	return d, Fields{rest: list.items()}
}

// Next returns a field of any type.
func (f *Fields) Next() (v Value) {
	v, f.rest = next(f.rest)
	f.read++
	return v
}

// Skip passes over n fields.
func (f *Fields) Skip(n int) *Fields {
	for range n {
		f.Next()
	}
	return f
}

// Present reports whether the next field is not null.
func (f *Fields) Present() bool { return !Value(f.rest).IsNull() }

// Required sets Err if the next field is null.
func (f *Fields) Required() *Fields {
	if !f.Present() && f.Err == nil {
		f.Err = fmt.Errorf("the mandatory field %d is missing", f.read+1)
	}
	return f
}

func (f *Fields) expect(v Value, ok bool, want string) bool {
	if !ok && !v.IsNull() && f.Err == nil {
		f.Err = fmt.Errorf("field %d is not %s", f.read, want)
	}
	return ok
}

// Uint reads an unsigned integer of up to 32 bits.
func (f *Fields) Uint(ifNull uint32) uint32 {
	v := f.Next()
	if n, ok := v.Uint(); f.expect(v, ok && n <= math.MaxUint32, "an unsigned integer") {
		return uint32(n)
	}
	return ifNull
}

// Time reads a timestamp.
func (f *Fields) Time() (unixMs int64) {
	v := f.Next()
	unixMs, ok := v.Int()
	f.expect(v, ok, "a timestamp")
	return unixMs
}

// Bool reads a boolean.
func (f *Fields) Bool() bool {
	v := f.Next()
	b, ok := v.Scalar().(bool)
	return f.expect(v, ok, "a boolean") && b
}

// Text reads a string or a symbol.
func (f *Fields) Text() string {
	v := f.Next()
	f.expect(v, v.IsText(), "a string")
	return v.Text()
}

// Binary reads a binary, which shares memory with the input.
func (f *Fields) Binary() []byte {
	if v := f.Next(); f.expect(v, v.IsBinary(), "a binary") {
		return v.Data()
	}
	return nil
}
