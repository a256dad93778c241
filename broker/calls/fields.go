package calls

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Fields encodes or decodes a message. A message type is described by one function, which passes its fields one after
// the other, so both directions agree:
//
//	func point(f *calls.Fields, p *Point) {
//		calls.Int(f, &p.X)
//		calls.Int(f, &p.Y)
//	}
//
// Brokers of neighbouring releases talk to one another. So fields are only ever added, and at the end: a broker that
// does not know them skips them, and where they are missing they keep their zero value.
type Fields struct {
	decoding bool
	in       wire.Reader
	out      []byte
}

func encode[T any](v *T, fields func(*Fields, *T)) []byte {
	var f Fields
	fields(&f, v)
	return f.out
}

func decode[T any](b []byte, v *T, fields func(*Fields, *T)) error {
	f := Fields{decoding: true, in: wire.NewReader(b)}
	fields(&f, v)
	return f.in.Err()
}

// field encodes a value, or decodes it unless the message ends before it.
func field[T any](f *Fields, v *T, put func([]byte, T) []byte, get func() T) {
	if !f.decoding {
		f.out = put(f.out, *v)
	} else if f.in.More() {
		*v = get()
	}
}

// Int is a signed number.
func Int[T ~int | ~int8 | ~int16 | ~int32 | ~int64](f *Fields, v *T) {
	field(f, v, func(b []byte, v T) []byte { return wire.PutInt(b, int64(v)) }, func() T {
		n := f.in.Int()
		if int64(T(n)) != n {
			f.in.Fail("number out of range")
		}
		return T(n)
	})
}

// Uint is an unsigned number.
func Uint[T ~uint16 | ~uint32 | ~uint64](f *Fields, v *T) {
	field(f, v, func(b []byte, v T) []byte { return wire.PutUint(b, uint64(v)) }, func() T {
		n := f.in.Uint()
		if uint64(T(n)) != n {
			f.in.Fail("number out of range")
		}
		return T(n)
	})
}

// Bool is a flag.
func Bool(f *Fields, v *bool) { field(f, v, wire.PutBool, f.in.Bool) }

// Time is a time in ms, in the zone of the reader.
func Time(f *Fields, v *time.Time) {
	ms := int64(0)
	if !v.IsZero() {
		ms = v.UnixMilli()
	}
	if Int(f, &ms); f.decoding && ms != 0 {
		*v = time.UnixMilli(ms)
	}
}

// String is text.
func String[T ~string](f *Fields, v *T) {
	field(f, v, func(b []byte, v T) []byte { return wire.PutString(b, string(v)) }, func() T { return T(f.in.Str()) })
}

// Bytes are any bytes; none are nil when they are decoded. They share the memory of the whole message.
func Bytes(f *Fields, v *[]byte) {
	field(f, v, wire.PutBytes, func() []byte {
		if b := f.in.Raw(); len(b) > 0 {
			return b
		}
		return nil
	})
}

// CopiedBytes is Bytes for a value that is kept for longer than the rest of the message.
func CopiedBytes(f *Fields, v *[]byte) {
	Bytes(f, v)
	if f.decoding {
		*v = slices.Clone(*v)
	}
}

// Part is a type of several fields within a message.
func Part[T any](f *Fields, v *T, fields func(*Fields, *T)) {
	field(f, v, putPart(fields), getPart(f, fields))
}

// List is a list of parts; an empty one is nil when it is decoded.
func List[T any](f *Fields, v *[]T, fields func(*Fields, *T)) {
	field(f, v, func(b []byte, v []T) []byte { return wire.PutList(b, v, putPart(fields)) },
		func() []T { return wire.List(&f.in, 1, getPart(f, fields)) })
}

// ListOf describes a message that is a list and nothing else.
func ListOf[T any](fields func(*Fields, *T)) func(*Fields, *[]T) {
	return func(f *Fields, v *[]T) { List(f, v, fields) }
}

// A part has its length in front: it may have more fields than the reader knows. The part is encoded in place,
// because a buffer for each level of nesting would multiply the memory of the records in a message.
func putPart[T any](fields func(*Fields, *T)) func([]byte, T) []byte {
	return func(b []byte, v T) []byte {
		start := len(b)
		f := Fields{out: append(b, 0)} // most lengths take one byte
		fields(&f, &v)
		return setLength(f.out, start)
	}
}

// setLength replaces the byte at start by the length of what follows it.
func setLength(b []byte, start int) []byte {
	var length [binary.MaxVarintLen64]byte
	n := binary.PutUvarint(length[:], uint64(len(b)-start-1))
	return slices.Replace(b, start, start+1, length[:n]...)
}

func getPart[T any](f *Fields, fields func(*Fields, *T)) func() T {
	return func() (v T) {
		if err := decode(f.in.Raw(), &v, fields); err != nil {
			f.in.FailWith(err)
		}
		return v
	}
}

// Optional is a part that may be nil.
func Optional[T any](f *Fields, v **T, fields func(*Fields, *T)) {
	there := *v != nil
	if Bool(f, &there); !there {
		return
	}
	if f.decoding {
		*v = new(T)
	}
	Part(f, *v, fields)
}

// TopicPartition describes its type.
func TopicPartition(f *Fields, tp *api.TopicPartition) {
	String(f, &tp.Topic)
	Int(f, &tp.Partition)
}

// Endpoint describes its type.
func Endpoint(f *Fields, e *api.Endpoint) {
	Int(f, &e.ID)
	String(f, &e.Host)
	listeners := e.KafkaAddrs()
	List(f, &listeners, func(f *Fields, a *api.KafkaAddr) {
		String(f, &a.Listener)
		String(f, &a.Addr)
	})
	if f.decoding && len(listeners) > 0 {
		e.Kafka = map[string]string{}
		for _, a := range listeners {
			e.Kafka[a.Listener] = a.Addr
		}
	}
	String(f, &e.Rack)
}

// Errors describes a message with one error, or nil, for each of several things.
func Errors(f *Fields, v *[]*api.Error) {
	List(f, v, func(f *Fields, e **api.Error) { Optional(f, e, Error) })
}

// Error describes its type, without the cause, unless that is a list of rejected records.
func Error(f *Fields, e *api.Error) {
	Int(f, &e.Code)
	String(f, &e.Message)
	Optional(f, &e.Leader, Endpoint)
	Int(f, &e.LeaderEpoch)
	Optional(f, &e.TP, TopicPartition)
	Int(f, &e.LogStart)
	Int(f, &e.HighWatermark)
	String(f, &e.MemberID)
	rejected := &record.RejectedError{}
	if f.decoding || errors.As(e.Cause, &rejected) || e.LastOffset != 0 {
		List(f, &rejected.Records, func(f *Fields, r *record.Rejection) {
			Int(f, &r.Index)
			String(f, &r.Reason)
		})
		Int(f, &e.LastOffset)
	}
	if f.decoding && len(rejected.Records) > 0 {
		e.Cause = rejected
	}
}
