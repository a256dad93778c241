package mq

import (
	"encoding/binary"
	"errors"
)

var errTruncated = errors.New("a field is longer than the data that holds it")

// Reader decodes the field types of AMQP 0-9-1. After an error, all its methods return zero values.
type Reader struct {
	Rest []byte // what has not been read
	Err  error  // the first error
}

func (r *Reader) fail(err error) {
	if r.Err == nil {
		r.Rest, r.Err = nil, err
	}
}

func (r *Reader) take(n uint32) []byte {
	if uint64(n) > uint64(len(r.Rest)) {
		r.fail(errTruncated)
		return nil
	}
	b := r.Rest[:n:n]
	r.Rest = r.Rest[n:]
	return b
}

func (r *Reader) number(size uint32) (n uint64) {
	for _, b := range r.take(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

// Uint8 reads an octet.
func (r *Reader) Uint8() uint8 { return uint8(r.number(1)) }

// Uint16 reads a short integer.
func (r *Reader) Uint16() uint16 { return uint16(r.number(2)) }

// Uint32 reads a long integer.
func (r *Reader) Uint32() uint32 { return uint32(r.number(4)) }

// Uint64 reads a long long integer.
func (r *Reader) Uint64() uint64 { return r.number(8) }

// Short reads a short string.
func (r *Reader) Short() string { return r.ShortLike("") }

// ShortLike reads a short string. It does not allocate if the string equals likely.
func (r *Reader) ShortLike(likely string) string {
	if b := r.take(uint32(r.Uint8())); string(b) != likely {
		return string(b)
	}
	return likely
}

// Long reads a long string. The result shares memory with the input.
func (r *Reader) Long() []byte { return r.take(r.Uint32()) }

// AppendShort appends a short string. It cuts s to MaxName bytes.
func AppendShort(dst []byte, s string) []byte {
	s = s[:min(len(s), MaxName)]
	return append(append(dst, byte(len(s))), s...)
}

// AppendLong appends a long string.
func AppendLong[S string | []byte](dst []byte, s S) []byte {
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(s))), s...)
}
