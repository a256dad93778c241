package amqp

import (
	"encoding/binary"
	"math"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// A frame is: type (1) | channel (2) | size (4) | payload | frameEnd.
const (
	frameMethod    = 1
	frameHeader    = 2
	frameBody      = 3
	frameHeartbeat = 8
	frameEnd       = 0xCE

	framePrefix   = 7
	frameOverhead = framePrefix + 1

	// frameMin and frameMax bound the frame size that a client may negotiate. Until then, loginFrameMax applies.
	frameMin      = 4 << 10
	frameMax      = 128 << 10
	loginFrameMax = 32 << 10
)

type frame struct {
	kind    byte
	channel uint16
	payload []byte // valid until the next frame is read
}

// bits are consecutive boolean arguments, which share an octet.
type bits uint8

func (b bits) has(position int) bool { return b>>position&1 != 0 }

// encoder appends one frame to a buffer.
type encoder struct {
	b     []byte
	start int
}

func beginFrame(dst []byte, kind byte, channel uint16) encoder {
	return encoder{append(dst, kind, byte(channel>>8), byte(channel), 0, 0, 0, 0), len(dst)}
}

func beginMethod(dst []byte, channel uint16, m method) encoder {
	return beginFrame(dst, frameMethod, channel).uint32(uint32(m))
}

func newMethod(channel uint16, m method) encoder { return beginMethod(make([]byte, 0, 32), channel, m) }

func (e encoder) raw(b ...byte) encoder { return encoder{append(e.b, b...), e.start} }
func (e encoder) uint16(n uint16) encoder {
	return encoder{binary.BigEndian.AppendUint16(e.b, n), e.start}
}
func (e encoder) uint32(n uint32) encoder {
	return encoder{binary.BigEndian.AppendUint32(e.b, n), e.start}
}
func (e encoder) uint64(n uint64) encoder {
	return encoder{binary.BigEndian.AppendUint64(e.b, n), e.start}
}
func (e encoder) count(n int64) encoder    { return e.uint32(uint32(min(max(n, 0), math.MaxUint32))) }
func (e encoder) short(s string) encoder   { return encoder{mq.AppendShort(e.b, s), e.start} }
func (e encoder) long(s string) encoder    { return encoder{mq.AppendLong(e.b, s), e.start} }
func (e encoder) table(t mq.Table) encoder { return encoder{mq.AppendTable(e.b, t), e.start} }

// text appends a short string for people to read. Some clients fail on invalid UTF-8.
func (e encoder) text(s string) encoder {
	if len(s) > mq.MaxName {
		s = s[:mq.MaxName-3] + "..."
	}
	return e.short(strings.ToValidUTF8(s, ""))
}

func (e encoder) bit(set bool) encoder {
	if set {
		return e.raw(1)
	}
	return e.raw(0)
}

func (e encoder) setSize(payload int) []byte {
	binary.BigEndian.PutUint32(e.b[e.start+3:], uint32(payload))
	return e.b
}

func (e encoder) end() []byte { return append(e.setSize(len(e.b)-e.start-framePrefix), frameEnd) }
