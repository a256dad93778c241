package txn

import (
	"fmt"
	"math"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/wire"
)

// A command is one proposal: limits and a batch of events, applied one after the other.
//
//	byte     0xD0 | version (1)
//	uvarint  limit of state bytes
//	uvarint  number of events; each: kind byte, uvarint length, payload
const (
	// Commands is the first byte of this service's commands, whose lower half is the version.
	Commands       = 0xD0
	commandVersion = 1
)

// encodeCommand makes a command of encoded events.
func encodeCommand(l Limits, events [][]byte) []byte {
	size := 32
	for _, e := range events {
		size += len(e)
	}
	b := make([]byte, 0, size)
	b = append(b, Commands|commandVersion)
	b = wire.PutUint(b, uint64(l.StateBytesMax))
	b = wire.PutUint(b, uint64(len(events)))
	for _, e := range events {
		b = append(b, e...)
	}
	return b
}

// EncodeCommand encodes events for a proposal.
func EncodeCommand(l Limits, events ...Event) []byte {
	encoded := make([][]byte, 0, len(events))
	for _, ev := range events {
		encoded = append(encoded, encodeEvent(ev))
	}
	return encodeCommand(l, encoded)
}

// reader decodes commands and checkpoints.
type reader struct{ wire.Reader }

func newReader(b []byte) *reader { return &reader{wire.NewReader(b)} }

// DecodeCommand is EncodeCommand's inverse. wire.ErrMalformed, wire.ErrNewerFormat.
func DecodeCommand(b []byte) (Limits, []Event, error) {
	r := newReader(b)
	switch first := r.Byte(); {
	case r.Err() != nil || first&0xF0 != Commands || first&0x0F == 0:
		return Limits{}, nil, fmt.Errorf("%w: not a command of transactions", wire.ErrMalformed)
	case first&0x0F > commandVersion:
		return Limits{}, nil, fmt.Errorf("%w: command version %d of transactions", wire.ErrNewerFormat, first&0x0F)
	}
	limit := r.Uint()
	if limit > math.MaxInt64 {
		r.Fail("limit out of range")
	}
	events := wire.List(&r.Reader, 2, r.event)
	return Limits{StateBytesMax: int64(limit)}, events, r.End()
}

// encodeEvent writes an event with its kind and length.
func encodeEvent(ev Event) []byte {
	return wire.PutBytes([]byte{byte(ev.kind())}, payloadOf(ev))
}

func payloadOf(ev Event) []byte {
	b := []byte{}
	if id := ev.transactionalID(); id != "" {
		b = wire.PutString(b, id)
	}
	switch e := ev.(type) {
	case *Init:
		b = wire.PutInt(b, int64(e.TimeoutMs))
		return wire.PutInt(putIdentity(b, identity{e.ProducerID, e.Epoch}), e.Spare)
	case *Register:
		return wire.PutList(putIdentity(b, identity{e.ProducerID, e.Epoch}), e.Partitions, putParticipant)
	case *End:
		b = putIdentity(b, identity{e.ProducerID, e.Epoch})
		return wire.PutInt(wire.PutBool(wire.PutBool(b, e.Commit), e.Raise), e.Spare)
	case *Abort:
		return wire.PutInt(wire.PutUint(b, e.Number), e.Spare)
	case *Done:
		return wire.PutUint(b, e.Number)
	case *Forget:
		return wire.PutInt(b, e.Before)
	case *ForgetID:
		return wire.PutInt(b, e.Before)
	}
	panic(fmt.Sprintf("an event of type %T", ev))
}

func putIdentity(b []byte, id identity) []byte {
	return wire.PutInt(wire.PutInt(b, id.producerID), int64(id.epoch))
}

func putParticipant(b []byte, x Participant) []byte {
	return wire.PutUint(wire.PutInt(wire.PutString(b, x.Topic), int64(x.Partition)), uint64(x.ID))
}

// participantMin is how many bytes a Participant takes at least.
const participantMin = 3

func (r *reader) event() Event {
	kind, payload := eventKind(r.Byte()), newReader(r.Raw())
	if r.Err() != nil {
		return nil
	}
	if kind == 0 || kind > kindForgetID {
		r.FailWith(fmt.Errorf("%w: event kind %d of transactions", wire.ErrNewerFormat, kind))
		return nil
	}
	ev := payload.payload(kind)
	if err := payload.End(); err != nil {
		r.FailWith(err)
	}
	return ev
}

func (r *reader) payload(kind eventKind) Event {
	if kind == kindForget {
		return &Forget{Before: r.Int()}
	}
	id := r.Str()
	if id == "" {
		r.Fail("an event without a transactional ID")
	}
	switch kind {
	case kindInit:
		return &Init{ID: id, TimeoutMs: r.Int32(), ProducerID: r.Int(), Epoch: r.epoch(), Spare: r.Int()}
	case kindRegister:
		return &Register{ID: id, ProducerID: r.Int(), Epoch: r.epoch(),
			Partitions: wire.List(&r.Reader, participantMin, r.participant)}
	case kindEnd:
		return &End{ID: id, ProducerID: r.Int(), Epoch: r.epoch(), Commit: r.Bool(), Raise: r.Bool(), Spare: r.Int()}
	case kindAbort:
		return &Abort{ID: id, Number: r.Uint(), Spare: r.Int()}
	case kindForgetID:
		return &ForgetID{ID: id, Before: r.Int()}
	default:
		return &Done{ID: id, Number: r.Uint()}
	}
}

func (r *reader) epoch() int16 {
	v := r.Int32()
	if v < -1 || v > math.MaxInt16 {
		r.Fail("an epoch out of range")
		return 0
	}
	return int16(v)
}

func (r *reader) identity() identity { return identity{producerID: r.Int(), epoch: r.epoch()} }

func (r *reader) participant() Participant {
	return Participant{TopicPartition: api.TopicPartition{Topic: r.Str(), Partition: r.Int32()},
		ID: api.PartitionID(r.Uint())}
}
