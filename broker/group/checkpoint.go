package group

import (
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A checkpoint is all groups, sorted by name, in the codec's terms:
//
//	byte     version: 4 with retentions, else 3 with a streams group, else 2 if an offset that waits for a
//	         transaction has an order of its own, else 1
//	uvarint  number of groups; each: uvarint length, fields
//	uvarint  in version 4, number of groups with a retention of their own; each: name, end
//
// Equal states give equal bytes.
const (
	orderedCheckpoint   = 2
	streamsCheckpoint   = 3
	retentionCheckpoint = 4
	checkpointVersion   = retentionCheckpoint
)

func encodeCheckpoint(groups map[string]*group, expectedBytes int64) []byte {
	b := append(make([]byte, 0, expectedBytes), 1)
	b = wire.PutUint(b, uint64(len(groups)))
	var scratch []byte
	for _, id := range slices.Sorted(maps.Keys(groups)) {
		if groups[id].streams() {
			b[0] = streamsCheckpoint
		} else if groups[id].ordered() {
			b[0] = max(b[0], orderedCheckpoint)
		}
		scratch = putGroup(scratch[:0], groups[id])
		b = wire.PutBytes(b, scratch)
	}
	return putRetentions(b, groups)
}

func putGroup(b []byte, g *group) []byte {
	b = append(wire.PutString(b, g.id), byte(g.state))
	b = wire.PutStrings(b, g.protocolType, g.protocol, g.leader)
	b = wire.PutInt(b, int64(g.generation))
	b = wire.PutUint(b, g.round)
	b = wire.PutBool(wire.PutBool(b, g.initial), g.newcomer)
	b = wire.PutInt(wire.PutInt(b, g.phaseSince), g.emptySince)
	b = wire.PutUint(wire.PutUint(wire.PutUint(b, g.nextSeq), uint64(g.since)), uint64(g.assigned))
	b = wire.PutList(b, g.sorted(), putMember)
	b = wire.PutUint(b, uint64(len(g.pending)))
	for _, id := range slices.Sorted(maps.Keys(g.pending)) {
		b = wire.PutInt(wire.PutString(b, id), int64(g.pending[id]))
	}
	return putNewer(putTxns(putGroupOffsets(b, g), g), g)
}

func putMember(b []byte, m *member) []byte {
	b = wire.PutStrings(b, m.id, m.instanceID, m.clientID, m.clientHost)
	b = wire.PutUint(b, m.seq)
	b = wire.PutInt(wire.PutInt(b, int64(m.sessionMs)), int64(m.rebalanceMs))
	b = wire.PutBool(wire.PutBool(b, m.native), m.joined)
	b = wire.PutList(b, m.protocols, putProtocol)
	return wire.PutBytes(b, m.assignment)
}

func putGroupOffsets(b []byte, g *group) []byte {
	b = wire.PutUint(b, uint64(g.offsetCount))
	last := ""
	g.eachOffset(func(tp api.TopicPartition, o offset) {
		topic := tp.Topic
		if topic == last {
			topic = ""
		} else {
			last = topic
		}
		b = putOffset(wire.PutInt(wire.PutString(b, topic), int64(tp.Partition)), o)
	})
	return b
}

func putOffset(b []byte, o offset) []byte {
	b = wire.PutInt(wire.PutUint(b, uint64(o.partition)), int64(o.offset))
	return wire.PutString(wire.PutInt(wire.PutInt(b, int64(o.leaderEpoch)), o.commitTime), o.metadata)
}

// decodeCheckpoint checks the invariants that the steps rely on.
func decodeCheckpoint(b []byte) (map[string]*group, error) { return newReader(b).checkpoint() }

func (r *reader) checkpoint() (map[string]*group, error) {
	v := r.Byte()
	if v > checkpointVersion {
		return nil, fmt.Errorf("%w: checkpoint version %d", wire.ErrNewerFormat, v)
	} else if v == 0 {
		return nil, fmt.Errorf("%w: checkpoint version 0", wire.ErrMalformed)
	}
	groups := map[string]*group{}
	for range r.Count(2) {
		in := newReader(r.Raw())
		in.legacy = r.legacy
		g := in.group()
		if err := in.End(); err != nil {
			return nil, err
		}
		if r.Err() != nil || groups[g.id] != nil {
			r.Fail("duplicate group")
			return nil, r.Err()
		}
		groups[g.id] = g
	}
	if v >= retentionCheckpoint {
		r.retentions(groups)
	}
	return groups, r.End()
}

func (r *reader) group() *group {
	g := newGroup(r.Str())
	g.state = State(r.Byte())
	g.protocolType, g.protocol, g.leader = r.Str(), r.Str(), r.Str()
	g.generation = r.Int32()
	g.round = r.Uint()
	g.initial, g.newcomer = r.Bool(), r.Bool()
	g.phaseSince, g.emptySince = r.Int(), r.Int()
	g.nextSeq, g.since, g.assigned = r.Uint(), r.partitionID(), r.partitionID()
	for _, m := range wire.List(&r.Reader, 11, r.member) {
		r.admit(g, m)
	}
	for range r.Count(2) {
		g.pending[r.Str()] = r.Int32()
	}
	r.groupOffsets(g)
	if !r.legacy {
		r.txns(g)
		r.newer(g)
	}
	g.recount()
	r.checkGroup(g)
	return g
}

func (r *reader) member() *member {
	return &member{
		id: r.Str(), instanceID: r.Str(), clientID: r.Str(), clientHost: r.Str(), seq: r.Uint(),
		sessionMs: r.Int32(), rebalanceMs: r.Int32(), native: r.Bool(), joined: r.Bool(),
		protocols: wire.List(&r.Reader, 2, r.protocol), assignment: r.Bytes(),
	}
}

func (r *reader) admit(g *group, m *member) {
	if g.members[m.id] != nil || m.seq >= g.nextSeq || (m.instanceID != "" && g.static[m.instanceID] != "") {
		r.Fail("incompatible members")
		return
	}
	g.members[m.id] = m
	if m.instanceID != "" {
		g.static[m.instanceID] = m.id
	}
}

func (r *reader) groupOffsets(g *group) {
	last := ""
	for range r.Count(6) {
		if topic := r.Str(); topic != "" {
			last = topic
		}
		tp := api.TopicPartition{Topic: last, Partition: r.Int32()}
		o := r.offset()
		if r.Err() != nil {
			return
		}
		g.setOffset(tp, o)
	}
}

func (r *reader) offset() offset {
	return offset{partition: r.partitionID(), offset: record.Offset(r.Int()), leaderEpoch: r.Int32(),
		commitTime: r.Int(), metadata: r.Str()}
}

func (r *reader) checkGroup(g *group) {
	switch {
	case r.Err() != nil:
	case g.state >= Dead:
		r.Fail("unknown group state")
	case g.state == Empty && len(g.members) > 0:
		r.Fail("an empty group with members")
	case len(g.members) > 0 && g.members[g.leader] == nil:
		r.Fail("the leader is not a member")
	case (g.state == CompletingRebalance || g.state == Stable) && len(g.members) == 0:
		r.Fail("a generation without members")
	}
}
