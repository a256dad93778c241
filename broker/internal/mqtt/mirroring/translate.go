package mirroring

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/proto/record"
)

// End is an offset up to which a mirrored partition has its records, or needs them.
type End struct {
	api.TopicPartition
	Offset record.Offset
}

// counterpart is the target's side of one of the source's partition IDs.
type counterpart struct {
	api.TopicPartition
	// id is 0 if positions in the partition must not be copied in this round.
	id  api.PartitionID
	end record.Offset
}

// translator turns the source's positions into the target's.
type translator struct {
	counterparts map[api.PartitionID]counterpart
	// copied has the target's IDs of the partitions whose positions come from the source. In the others, a copy keeps
	// the positions that it has.
	copied map[api.PartitionID]bool
	// needed has the highest offsets that were beyond the mirror's ends.
	needed map[api.TopicPartition]record.Offset
}

func newTranslator(s scope, ends []End, partitions []Partition) *translator {
	t := &translator{counterparts: map[api.PartitionID]counterpart{}, copied: map[api.PartitionID]bool{},
		needed: map[api.TopicPartition]record.Offset{}}
	known := map[api.TopicPartition]record.Offset{}
	for _, e := range ends {
		known[e.TopicPartition] = e.Offset
		t.copied[s.rules.ID(e.TopicPartition, false)] = true
		t.copied[s.rules.ID(e.TopicPartition, true)] = true
	}
	for _, p := range partitions {
		topic := s.rules.Metadata.Topic(p.Topic)
		c := counterpart{TopicPartition: p.TopicPartition}
		end, ready := known[p.TopicPartition]
		switch {
		case s.has(topic) && ready:
			c.id, c.end = s.rules.ID(p.TopicPartition, p.Named), end
		case s.has(topic):
		case s.owns(topic) && p.Origin == string(topic.ID[:]):
			c.id, c.end = s.rules.ID(p.TopicPartition, p.Named), math.MaxInt64
			t.copied[c.id] = true
		default:
			continue
		}
		t.counterparts[p.ID] = c
	}
	return t
}

// limit returns a position that is not beyond the mirror's end. Its partition is 0 if there is none.
func (t *translator) limit(id api.PartitionID, offset record.Offset) state.Ref {
	c, ok := t.counterparts[id]
	if ok && offset > c.end {
		t.needed[c.TopicPartition] = max(t.needed[c.TopicPartition], offset)
	}
	return state.Ref{Partition: c.id, Offset: max(min(offset, c.end), 0)}
}

// ref returns the place of a record, or none if the target does not have the record.
func (t *translator) ref(at state.Ref) state.Ref {
	next := t.limit(at.Partition, at.Offset+1)
	if next.Partition == 0 || at.Offset < 0 || next.Offset != at.Offset+1 {
		return state.Ref{}
	}
	return state.Ref{Partition: next.Partition, Offset: at.Offset}
}

// positions translates the source's positions, and adds those of kept that the source does not decide.
func (t *translator) positions(theirs, kept state.Positions) state.Positions {
	out := state.Positions{}
	for id, offset := range kept {
		if !t.copied[id] && state.IsPartition(id) {
			out[id] = offset
		}
	}
	for id, offset := range theirs {
		if at := t.limit(id, offset); at.Partition != 0 {
			out[at.Partition] = at.Offset
		}
	}
	if theirs.Named() {
		out.MarkNamed()
	}
	return out
}

// rewind keeps an unfinished message that a copy is about to forget from being skipped.
func (t *translator) rewind(positions state.Positions, to state.Ref) {
	if offset, ok := positions[to.Partition]; ok && !t.copied[to.Partition] {
		positions[to.Partition] = min(offset, to.Offset)
	}
}

// group returns the copy of a group. old may be nil. A new group begins at ownEnds in the target's own partitions.
func (t *translator) group(theirs, old *state.Group, ownEnds state.Positions) *state.Group {
	old = cmp.Or(old, &state.Group{Positions: ownEnds})
	out := &state.Group{Key: theirs.Key, Positions: t.positions(theirs.Positions, old.Positions),
		Pending: map[state.Ref]state.Conn{}}
	for at := range old.Pending {
		t.rewind(out.Positions, at)
	}
	for at := range theirs.Pending {
		if own := t.ref(at); own.Partition != 0 {
			out.Pending[own] = state.Conn{}
		}
	}
	return out
}

// session returns the copy of a session. old may be nil. ownEnds is for new subscriptions, as in group.
func (t *translator) session(theirs, old *state.Session, ownEnds state.Positions) *state.Session {
	old = cmp.Or(old, &state.Session{})
	out := &state.Session{DisconnectedMs: theirs.DisconnectedMs, Positions: t.positions(theirs.Positions, old.Positions),
		Terms: state.Terms{Key: theirs.Key, User: theirs.User, Expiry: theirs.Expiry, Will: theirs.Will,
			WillDelay: theirs.WillDelay},
		Subscriptions: map[string]state.Subscription{}, Flights: t.flights(theirs.Flights, old.Flights),
		Inbound: map[uint16]uint64{}}
	for _, f := range old.Flights {
		if !f.Released && f.RetainedTopic == "" {
			t.rewind(out.Positions, f.Ref)
		}
	}
	for name, sub := range theirs.Subscriptions {
		kept, existed := old.Subscriptions[name]
		if !existed && !sub.Since.Named() {
			kept.Since = ownEnds
		}
		sub.Since = t.positions(sub.Since, kept.Since)
		if b := sub.Backlog; b != nil {
			sub.Backlog = &state.Backlog{QoS: b.QoS, NoLocal: b.NoLocal, End: t.positions(b.End, nil)}
		}
		out.Subscriptions[name] = sub
	}
	for id := range theirs.Inbound {
		out.Inbound[id] = 0 // no outbox entry has this ID
	}
	return out
}

// flights numbers the flights from 1. A flight with QoS 2 stays even without its record, because the client may
// remember its packet ID. The session then sends the PUBREL. While its partition is not ready, it keeps the place that
// it has in old, because no group has its message any more.
func (t *translator) flights(theirs, old map[uint16]state.Flight) map[uint16]state.Flight {
	out := map[uint16]state.Flight{}
	byOrder := func(a, b state.Flight) int {
		return cmp.Or(cmp.Compare(a.Order, b.Order), cmp.Compare(a.PacketID, b.PacketID))
	}
	for _, f := range slices.SortedFunc(maps.Values(theirs), byOrder) {
		at, kept := t.ref(f.Ref), old[f.PacketID].Ref
		if f.QoS == 2 && at.Partition == 0 && kept.Offset == f.Ref.Offset && !t.copied[kept.Partition] {
			at = kept
		}
		f.Ref, f.Order = at, uint64(len(out)+1)
		if f.Ref.Partition != 0 || f.QoS == 2 || f.RetainedTopic != "" {
			out[f.PacketID] = f
		}
	}
	return out
}
