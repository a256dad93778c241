// Package wire is the encoding of replicated commands, of their checkpoints, and of frequent calls between brokers:
// varints (zigzag where signed), strings and bytes with their length in front, lists with their count. Every value has
// one encoding only.
//
// The Put functions append to a slice. A Reader decodes; it never panics, and allocates no more than its input
// justifies.
package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
)

// ErrMalformed comes for bytes that no release writes: nothing is done with them.
var ErrMalformed = errors.New("malformed bytes")

// ErrNewerFormat comes for a command or a checkpoint of a later release. A state machine must not go on: what it cannot
// read, the other replicas may have applied.
var ErrNewerFormat = errors.New("format of a later release")

// PutUint appends an unsigned number.
func PutUint(b []byte, v uint64) []byte { return binary.AppendUvarint(b, v) }

// PutInt appends a signed number.
func PutInt(b []byte, v int64) []byte { return binary.AppendVarint(b, v) }

// PutString appends a string.
func PutString(b []byte, s string) []byte { return append(PutUint(b, uint64(len(s))), s...) }

// PutStrings appends several strings, without their count.
func PutStrings(b []byte, ss ...string) []byte {
	for _, s := range ss {
		b = PutString(b, s)
	}
	return b
}

// PutBytes appends bytes.
func PutBytes(b, v []byte) []byte { return append(PutUint(b, uint64(len(v))), v...) }

// PutBool appends a flag.
func PutBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

// PutList appends the count of a list and its elements.
func PutList[T any](b []byte, list []T, put func([]byte, T) []byte) []byte {
	b = PutUint(b, uint64(len(list)))
	for _, v := range list {
		b = put(b, v)
	}
	return b
}

// Reader decodes. After the first failure its methods return zero values, and End tells the error. Apart from Raw it
// never keeps the input: strings and bytes are copies, since commands lie in the log's cache.
type Reader struct {
	b   []byte
	err error
}

// NewReader reads b from its beginning.
func NewReader(b []byte) Reader { return Reader{b: b} }

// Fail notes what is malformed, unless something was wrong before.
func (r *Reader) Fail(what string) { r.FailWith(fmt.Errorf("%w: %s", ErrMalformed, what)) }

// FailWith is Fail for other errors.
func (r *Reader) FailWith(err error) {
	if r.err == nil {
		r.err = err
	}
	r.b = nil
}

// Err is the first failure so far.
func (r *Reader) Err() error { return r.err }

// End is the first failure; bytes that are left over are one.
func (r *Reader) End() error {
	if r.err == nil && len(r.b) > 0 {
		r.Fail("trailing bytes")
	}
	return r.err
}

// More says that there is something left to read.
func (r *Reader) More() bool { return len(r.b) > 0 }

// Byte reads one byte.
func (r *Reader) Byte() byte {
	if len(r.b) == 0 {
		r.Fail("truncated")
		return 0
	}
	v := r.b[0]
	r.b = r.b[1:]
	return v
}

// Bool accepts 0 and 1 only.
func (r *Reader) Bool() bool {
	v := r.Byte()
	if v > 1 {
		r.Fail("a flag that is neither 0 nor 1")
	}
	return v == 1
}

// badNumber is told how many bytes package binary took for a number. A last byte of 0 says that fewer would have done.
func (r *Reader) badNumber(n int) bool {
	bad := n <= 0 || n > 1 && r.b[n-1] == 0
	if bad {
		r.Fail("bad number")
	}
	return bad
}

// Uint reads an unsigned number.
func (r *Reader) Uint() uint64 {
	v, n := binary.Uvarint(r.b)
	if r.badNumber(n) {
		return 0
	}
	r.b = r.b[n:]
	return v
}

// Int reads a signed number.
func (r *Reader) Int() int64 {
	v, n := binary.Varint(r.b)
	if r.badNumber(n) {
		return 0
	}
	r.b = r.b[n:]
	return v
}

// Int32 reads a signed number of 32 bits.
func (r *Reader) Int32() int32 {
	v := r.Int()
	if v < math.MinInt32 || v > math.MaxInt32 {
		r.Fail("number out of range")
		return 0
	}
	return int32(v)
}

// Count reads a number of things that take at least size bytes each, so it cannot ask for more memory than the input is
// long.
func (r *Reader) Count(size int) int {
	v := r.Uint()
	if v > uint64(len(r.b)/size) {
		r.Fail("a length beyond the end")
		return 0
	}
	return int(v)
}

// Raw returns bytes that are shared with the input.
func (r *Reader) Raw() []byte {
	n := r.Count(1)
	v := r.b[:n:n]
	r.b = r.b[n:]
	return v
}

// Str reads a string. (It is not called String, as printing a Reader would read on.)
func (r *Reader) Str() string { return string(r.Raw()) }

// Bytes reads bytes; nil if there are none.
func (r *Reader) Bytes() []byte {
	if v := r.Raw(); len(v) > 0 {
		return slices.Clone(v)
	}
	return nil
}

// List reads a list whose elements take at least size bytes each; nil if it is empty.
func List[T any](r *Reader, size int, get func() T) []T {
	n := r.Count(size)
	if n == 0 {
		return nil
	}
	list := make([]T, 0, min(n, 1024))
	for range n {
		list = append(list, get())
		if r.err != nil {
			return nil
		}
	}
	return list
}
