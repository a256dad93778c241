package codec

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// The protocol headers.
const (
	AMQPHeader = "AMQP\x00\x01\x00\x00"
	SASLHeader = "AMQP\x03\x01\x00\x00"
)

// EmptyFrame keeps an idle connection open.
const EmptyFrame = "\x00\x00\x00\x08\x02\x00\x00\x00"

// A frame begins with: size (4) | offset of the body in words (1) | type (1) | channel (2).
const frameHeaderBytes = 8

// ReadFrame wraps these errors. The stream is unusable after either.
var (
	ErrFraming = errors.New("invalid frame")
	ErrDecode  = errors.New("cannot decode the frame")
)

// Frame is a frame that owns its memory.
type Frame struct {
	Channel uint16
	Kind    Descriptor // 0 for an empty frame
	Fields
	Payload []byte
}

func (d Descriptor) frameType() byte {
	if d >= SASLMechanisms && d <= SASLOutcome {
		return 1
	}
	return 0
}

// ReadFrame reads a frame of up to limit bytes. It passes the size to reserve before it allocates.
func ReadFrame(r io.Reader, limit int, reserve func(int) error) (f Frame, err error) {
	var header [frameHeaderBytes]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return f, err
	}
	size, offset := binary.BigEndian.Uint32(header[:]), 4*uint32(header[4])
	switch {
	case size > uint32(limit):
		return f, fmt.Errorf("%w: it has %d bytes, and the limit is %d", ErrFraming, size, limit)
	case offset < frameHeaderBytes || offset > size:
		return f, fmt.Errorf("%w: its body begins at byte %d of %d", ErrFraming, offset, size)
	}
	if err := reserve(int(size)); err != nil {
		return f, err
	}
	b := make([]byte, size-frameHeaderBytes)
	if _, err := io.ReadFull(r, b); err != nil || offset == size {
		return f, err
	}
	body, payload, err := Split(b[offset-frameHeaderBytes:])
	f.Channel, f.Payload = binary.BigEndian.Uint16(header[6:]), payload
	switch f.Kind, f.Fields = body.Composite(); {
	case err != nil:
		return f, fmt.Errorf("%w: %w", ErrDecode, err)
	case f.Kind == 0 || f.Err != nil:
		return f, fmt.Errorf("%w: its body is not a performative", ErrDecode)
	case header[5] != f.Kind.frameType():
		return f, fmt.Errorf("%w: its type is %d", ErrFraming, header[5])
	}
	return f, nil
}

// AppendFrame encodes a frame up to its payload, which the caller writes next.
func AppendFrame(dst []byte, channel uint16, payloadBytes int, d Descriptor, fields ...any) []byte {
	start := len(dst)
	dst = binary.BigEndian.AppendUint16(append(dst, 0, 0, 0, 0, frameHeaderBytes/4, d.frameType()), channel)
	dst = d.AppendFields(dst, fields...)
	binary.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start+payloadBytes))
	return dst
}
