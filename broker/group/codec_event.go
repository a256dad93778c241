package group

import (
	"fmt"
	"math"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A command is one proposal: limits and a batch of events, applied one after the other.
//
//	byte     0xE0 | version (3; 2 without Limits.Withheld; 1 without Limits.Ordered)
//	uvarint  limits: groups, members, offsets, state bytes, next partition
//	uvarint  number of events; each: kind byte, uvarint length, payload
//
// The first byte is 0x80 or more, so the log never takes a command for a record batch.
const (
	// Commands is what the first byte of all commands of consumer groups has in its upper half; see service.Part.
	Commands = 0xE0
	// orderedVersion is that of commands with Limits.Ordered.
	orderedVersion = 2
	// withheldVersion is that of commands with Limits.Withheld, too, and the newest.
	withheldVersion = 3
)

// encodeCommand makes a command of encoded events (see encodeEvent).
func encodeCommand(l Limits, events [][]byte) []byte {
	size := 64
	for _, e := range events {
		size += len(e)
	}
	b := make([]byte, 0, size)
	version := byte(1)
	if l.Ordered {
		version = orderedVersion
	}
	if l.Withheld {
		version = withheldVersion
	}
	b = append(b, Commands|version)
	b = wire.PutUint(b, uint64(l.GroupsMax))
	b = wire.PutUint(b, uint64(l.MembersMax))
	b = wire.PutUint(b, uint64(l.OffsetsMax))
	b = wire.PutUint(b, uint64(l.StateBytesMax))
	b = wire.PutUint(b, uint64(l.NextPartition))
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

// DecodeCommand is EncodeCommand's inverse, and also reads commands of the first release. Errors: wire.ErrMalformed,
// wire.ErrNewerFormat.
func DecodeCommand(b []byte) (Limits, []Event, error) {
	l, events, err := decodeCommand(b)
	if err != nil {
		if l, events, ok := decodeLegacyCommand(b); ok {
			return l, events, nil
		}
	}
	return l, events, err
}

func decodeCommand(b []byte) (Limits, []Event, error) {
	r := newReader(b)
	first := r.Byte()
	switch {
	case r.Err() != nil || first&0xF0 != Commands:
		return Limits{}, nil, fmt.Errorf("%w: not a group command", wire.ErrMalformed)
	case first&0x0F > withheldVersion:
		return Limits{}, nil, fmt.Errorf("%w: command version %d", wire.ErrNewerFormat, first&0x0F)
	case first&0x0F == 0:
		return Limits{}, nil, fmt.Errorf("%w: command version 0", wire.ErrMalformed)
	}
	l := Limits{GroupsMax: r.limit(), MembersMax: r.limit(), OffsetsMax: r.limit(), StateBytesMax: int64(r.limit()),
		NextPartition: api.PartitionID(r.Uint()), Ordered: first&0x0F >= orderedVersion,
		Withheld: first&0x0F >= withheldVersion}
	events := wire.List(&r.Reader, 2, r.event)
	return l, events, r.End()
}

func (r *reader) limit() int {
	v := r.Uint()
	if v > math.MaxInt64 {
		r.Fail("limit out of range")
		return 0
	}
	return int(v)
}

// encodeEvent writes an event with its kind and length.
func encodeEvent(ev Event) []byte {
	payload := payloadOf(ev)
	b := make([]byte, 0, len(payload)+8)
	b = append(b, byte(ev.kind()))
	return wire.PutBytes(b, payload)
}

func payloadOf(ev Event) []byte {
	var b []byte
	switch e := ev.(type) {
	case *Join:
		return e.payload()
	case *Sync:
		return e.payload()
	case *Leave:
		return wire.PutStrings(b, e.Group, e.MemberID, e.InstanceID)
	case *ExpireMember:
		return wire.PutStrings(b, e.Group, e.MemberID)
	case *JoinDeadline:
		return wire.PutUint(wire.PutString(b, e.Group), e.Round)
	case *SyncDeadline:
		return wire.PutList(wire.PutInt(wire.PutString(b, e.Group), int64(e.Generation)), e.Missing, wire.PutString)
	case *Rebalance:
		return wire.PutString(wire.PutInt(wire.PutString(b, e.Group), int64(e.Generation)), e.Reason)
	case *Commit:
		b = wire.PutInt(wire.PutStrings(b, e.Group, e.MemberID, e.InstanceID), int64(e.Generation))
		b = putOffsets(b, e.Offsets)
		if e.RetentionMs != 0 {
			b = wire.PutInt(b, e.RetentionMs)
		}
		return b
	case *TxnCommit:
		b = wire.PutInt(wire.PutStrings(b, e.Group, e.MemberID, e.InstanceID), int64(e.Generation))
		return putOffsets(wire.PutUint(wire.PutInt(b, e.ProducerID), e.Number), e.Offsets)
	case *TxnEnd:
		return wire.PutBool(wire.PutUint(wire.PutInt(b, e.ProducerID), e.Number), e.Commit)
	case *SetOffsets:
		return putOffsets(wire.PutString(b, e.Group), e.Offsets)
	case *Forget:
		return putOffsets(wire.PutString(b, e.Group), e.Offsets)
	case *Delete:
		return wire.PutString(b, e.Group)
	case *ExpireOffsets:
		return wire.PutInt(b, e.RetentionMs)
	case *ForgetTopic:
		return wire.PutUint(wire.PutString(b, e.Topic), uint64(e.Last))
	case *openLog:
		return e.payload()
	case *closeLog:
		return e.payload()
	case *PassGaps:
		return e.payload()
	case *Heartbeat:
		return e.payload()
	case *Advance:
		return putOwned(wire.PutStrings(b, e.Group, e.MemberID), e.Owned)
	case *Target:
		return e.payload()
	case *streamsHeartbeat:
		return e.payload()
	case *streamsTarget:
		return e.payload()
	case *RevokeDeadline:
		return wire.PutInt(wire.PutStrings(b, e.Group, e.MemberID), int64(e.Epoch))
	}
	return b
}

func (e *Join) payload() []byte {
	b := wire.PutStrings(nil, e.Group, e.MemberID, e.NewID, e.InstanceID, e.ClientID, e.ClientHost)
	b = wire.PutInt(b, int64(e.SessionMs))
	b = wire.PutInt(b, int64(e.RebalanceMs))
	b = wire.PutString(b, e.ProtocolType)
	b = wire.PutList(b, e.Protocols, putProtocol)
	b = wire.PutBool(b, e.RequireMemberID)
	b = wire.PutBool(b, e.Native)
	if e.Newer {
		b = wire.PutBool(b, true)
	}
	return b
}

func putProtocol(b []byte, p api.GroupProtocol) []byte {
	return wire.PutBytes(wire.PutString(b, p.Name), p.Metadata)
}

func (e *Sync) payload() []byte {
	b := wire.PutInt(wire.PutStrings(nil, e.Group, e.MemberID, e.InstanceID), int64(e.Generation))
	b = wire.PutStrings(b, e.ProtocolType, e.Protocol)
	return wire.PutList(b, e.Assignments, func(b []byte, a MemberAssignment) []byte {
		return wire.PutBytes(wire.PutString(b, a.MemberID), a.Assignment)
	})
}

// putOffsets writes a topic's name once for consecutive offsets of the same topic: an empty name means "as before".
func putOffsets(b []byte, offsets []api.OffsetCommit) []byte {
	last := ""
	return wire.PutList(b, offsets, func(b []byte, o api.OffsetCommit) []byte {
		topic := o.Topic
		if topic == last {
			topic = ""
		} else {
			last = topic
		}
		b = wire.PutUint(wire.PutInt(wire.PutString(b, topic), int64(o.Partition)), uint64(o.PartitionID))
		b = wire.PutInt(wire.PutInt(b, int64(o.Offset)), int64(o.LeaderEpoch))
		return wire.PutString(b, o.Metadata)
	})
}

func (r *reader) event() Event {
	kind := eventKind(r.Byte())
	payload := newReader(r.Raw())
	ev := payload.payload(kind)
	switch {
	case r.Err() != nil:
	case ev == nil:
		r.FailWith(fmt.Errorf("%w: event kind %d", wire.ErrNewerFormat, kind))
	case payload.End() != nil:
		r.FailWith(payload.Err())
	}
	return ev
}

func (r *reader) payload(kind eventKind) Event {
	switch kind {
	case kindJoin:
		return r.join()
	case kindSync:
		return r.sync()
	case kindLeave:
		return &Leave{Group: r.Str(), MemberID: r.Str(), InstanceID: r.Str()}
	case kindExpireMember:
		return &ExpireMember{Group: r.Str(), MemberID: r.Str()}
	case kindJoinDeadline:
		return &JoinDeadline{Group: r.Str(), Round: r.Uint()}
	case kindSyncDeadline:
		return &SyncDeadline{Group: r.Str(), Generation: r.Int32(), Missing: wire.List(&r.Reader, 1, r.Str)}
	case kindRebalance:
		return &Rebalance{Group: r.Str(), Generation: r.Int32(), Reason: r.Str()}
	case kindCommit:
		return r.commit()
	case kindSetOffsets:
		return &SetOffsets{Group: r.Str(), Offsets: r.offsets()}
	case kindDelete:
		return &Delete{Group: r.Str()}
	case kindExpireOffsets:
		return &ExpireOffsets{RetentionMs: r.Int()}
	case kindForget:
		return &Forget{Group: r.Str(), Offsets: r.offsets()}
	case kindForgetTopic:
		return &ForgetTopic{Topic: r.Str(), Last: api.PartitionID(r.Uint())}
	case kindOpenLog:
		return r.openLog()
	case kindCloseLog:
		return r.closeLog()
	case kindPassGaps:
		return r.passGaps()
	case kindTxnCommit:
		return &TxnCommit{
			Group: r.Str(), MemberID: r.Str(), InstanceID: r.Str(), Generation: r.Int32(), ProducerID: r.Int(), Number: r.Uint(),
			Offsets: r.offsets(),
		}
	case kindHeartbeat:
		return r.heartbeat()
	case kindAdvance:
		return &Advance{Group: r.Str(), MemberID: r.Str(), Owned: r.owned()}
	case kindTarget:
		return r.target()
	case kindStreamsHeartbeat:
		return r.streamsHeartbeat()
	case kindStreamsTarget:
		return r.streamsTarget()
	case kindRevokeDeadline:
		return &RevokeDeadline{Group: r.Str(), MemberID: r.Str(), Epoch: r.Int32()}
	case kindTxnEnd:
		return &TxnEnd{ProducerID: r.Int(), Number: r.Uint(), Commit: r.Bool()}
	}
	return nil
}

func (r *reader) join() *Join {
	return &Join{
		Group: r.Str(), MemberID: r.Str(), NewID: r.Str(), InstanceID: r.Str(), ClientID: r.Str(), ClientHost: r.Str(),
		SessionMs: r.Int32(), RebalanceMs: r.Int32(), ProtocolType: r.Str(), Protocols: wire.List(&r.Reader, 2, r.protocol),
		RequireMemberID: r.Bool(), Native: r.Bool(), Newer: r.More() && r.Bool(),
	}
}

func (r *reader) commit() *Commit {
	e := &Commit{Group: r.Str(), MemberID: r.Str(), InstanceID: r.Str(), Generation: r.Int32(), Offsets: r.offsets()}
	if r.More() {
		e.RetentionMs = r.Int()
	}
	return e
}

func (r *reader) protocol() api.GroupProtocol {
	return api.GroupProtocol{Name: r.Str(), Metadata: r.Bytes()}
}

func (r *reader) sync() *Sync {
	return &Sync{
		Group: r.Str(), MemberID: r.Str(), InstanceID: r.Str(), Generation: r.Int32(), ProtocolType: r.Str(),
		Protocol: r.Str(),
		Assignments: wire.List(&r.Reader, 2, func() MemberAssignment {
			return MemberAssignment{MemberID: r.Str(), Assignment: r.Bytes()}
		}),
	}
}

func (r *reader) offsets() []api.OffsetCommit {
	last := ""
	return wire.List(&r.Reader, 5, func() api.OffsetCommit {
		if topic := r.Str(); topic != "" {
			last = topic
		}
		return api.OffsetCommit{
			TopicPartition: api.TopicPartition{Topic: last, Partition: r.Int32()}, PartitionID: r.partitionID(),
			Offset: record.Offset(r.Int()), LeaderEpoch: r.Int32(), Metadata: r.Str(),
		}
	})
}
