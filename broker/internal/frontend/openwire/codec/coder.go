// Package codec encodes and decodes OpenWire in its loose encoding, without the object cache and without stack traces.
// A peer that offers none of these options turns them off for both sides.
//
// A frame is a 32-bit size, a type byte and the fields of a command. Numbers are big-endian. A string, byte array or
// nested object begins with a byte that is zero for null. Each field accepts only the types that belong there, so the
// input decides neither what is constructed nor how deeply commands nest.
package codec

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// MinVersion and MaxVersion bound the supported protocol versions.
const MinVersion, MaxVersion = 9, 12

// ErrMalformed is wrapped by every error for input that cannot be decoded.
var ErrMalformed = errors.New("malformed OpenWire data")

// Append appends the frame of a command. A string field is truncated to 65,535 bytes.
func Append(b []byte, version int32, cmd Command) []byte {
	c := coder{b: append(b, 0, 0, 0, 0, cmd.code()), version: version}
	cmd.fields(&c)
	binary.BigEndian.PutUint32(c.b[len(b):], uint32(len(c.b)-len(b)-4))
	return c.b
}

// Decode decodes a frame without its size. Byte slices in the result refer to frame. After an error, a known
// command has the fields that precede the fault.
func Decode(frame []byte, version int32) (Command, error) {
	c := coder{b: frame, version: version, reading: true}
	code := read[byte](&c, 1)
	cmd := newCommand(code)
	if cmd == nil {
		return nil, fmt.Errorf("%w: unsupported command type %d", ErrMalformed, code)
	}
	cmd.fields(&c)
	return cmd, c.finish()
}

// coder reads or writes fields, so that one method describes a structure in both directions. After an error it reads
// zero values.
type coder struct {
	b       []byte
	reading bool
	version int32
	values  int // the number of typed values read
	err     error
}

func (c *coder) fail(format string, args ...any) {
	if c.err == nil {
		c.b, c.err = nil, fmt.Errorf("%w: %s", ErrMalformed, fmt.Sprintf(format, args...))
	}
}

func (c *coder) finish() error {
	if len(c.b) > 0 {
		c.fail("%d bytes follow the last field", len(c.b))
	}
	return c.err
}

func (c *coder) take(n int) []byte {
	if n < 0 || n > len(c.b) {
		c.fail("a field has %d bytes, but %d remain", n, len(c.b))
		return nil
	}
	b := c.b[:n:n]
	c.b = c.b[n:]
	return b
}

type integer interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint8 | ~uint16 | ~uint32 | ~uint64
}

func read[T integer](c *coder, size int) T {
	var v uint64
	for _, b := range c.take(size) {
		v = v<<8 | uint64(b)
	}
	return T(v)
}

func appendNumber[T integer](b []byte, v T, size int) []byte {
	for i := size - 1; i >= 0; i-- {
		b = append(b, byte(uint64(v)>>(8*i)))
	}
	return b
}

func number[T integer](c *coder, v *T, size int) {
	if c.reading {
		*v = read[T](c, size)
	} else {
		c.b = appendNumber(c.b, *v, size)
	}
}

func (c *coder) byte(v *byte)  { number(c, v, 1) }
func (c *coder) int(v *int32)  { number(c, v, 4) }
func (c *coder) long(v *int64) { number(c, v, 8) }
func (c *coder) bool(v *bool)  { *v = c.flag(*v) }

// flag writes and returns v, or returns the flag that it reads.
func (c *coder) flag(v bool) bool {
	var b byte
	if v {
		b = 1
	}
	c.byte(&b)
	return b != 0
}

// skip passes over unused fields of a fixed size.
func (c *coder) skip(size int) { number(c, new(uint64), size) }

// string writes the empty string as null.
func (c *coder) string(v *string) {
	switch {
	case !c.flag(*v != ""):
	case c.reading:
		*v = c.text(2)
	default:
		c.b = appendShortText(c.b, *v)
	}
}

func (c *coder) text(lengthSize int) string {
	return string(fromJava(c.take(read[int](c, lengthSize))))
}

func appendShortText(b []byte, s string) []byte {
	text := toJava([]byte(s))
	n := min(len(text), math.MaxUint16)
	for n < len(text) && text[n]&0xc0 == 0x80 {
		n--
	}
	return appendSized(b, text[:n], 2)
}

func appendSized(b, data []byte, lengthSize int) []byte {
	return append(appendNumber(b, len(data), lengthSize), data...)
}

func (c *coder) bytes(v *[]byte) {
	switch {
	case !c.flag(*v != nil):
	case c.reading:
		*v = c.take(read[int](c, 4))
	default:
		c.b = appendSized(c.b, *v, 4)
	}
}

// oneOf begins a nested object of a type from first to last. Type 0 is null. It reports whether fields follow.
func (c *coder) oneOf(code *byte, first, last byte) bool {
	if !c.flag(*code != 0) {
		return false
	}
	if c.byte(code); c.reading && (*code < first || *code > last) {
		c.fail("unexpected object of type %d", *code)
	}
	return c.err == nil
}

// object begins a nested object of one type.
func (c *coder) object(code byte, present bool) bool {
	var actual byte
	if present {
		actual = code
	}
	return c.oneOf(&actual, code, code)
}

// null is a field that only a network of ActiveMQ brokers uses.
func (c *coder) null() {
	if c.flag(false) {
		c.fail("networks of brokers are not supported")
	}
}

// brokerPath passes over an array of broker IDs, which a message received from ActiveMQ may still carry.
func (c *coder) brokerPath() {
	if !c.flag(false) {
		return
	}
	for n := read[int](c, 2); n > 0 && c.err == nil; n-- {
		c.name(brokerID, new(string))
	}
}
