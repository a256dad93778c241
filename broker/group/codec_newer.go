package group

import (
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/wire"
)

// What may be absent has a bool in front.

func putOptional[T any](b []byte, v *T, put func([]byte, T) []byte) []byte {
	if v == nil {
		return wire.PutBool(b, false)
	}
	return put(wire.PutBool(b, true), *v)
}

func optional[T any](r *reader, get func() T) *T {
	if !r.Bool() {
		return nil
	}
	v := get()
	return &v
}

// putOwned keeps the difference between no list (nil) and an empty one.
func putOwned(b []byte, tps []api.TopicPartition) []byte {
	if tps == nil {
		return wire.PutBool(b, false)
	}
	return putPartitions(wire.PutBool(b, true), tps)
}

func (r *reader) owned() []api.TopicPartition {
	if !r.Bool() {
		return nil
	}
	return append([]api.TopicPartition{}, r.partitions()...)
}

func putPartitions(b []byte, tps []api.TopicPartition) []byte {
	return wire.PutList(b, tps, func(b []byte, tp api.TopicPartition) []byte {
		return wire.PutInt(wire.PutString(b, tp.Topic), int64(tp.Partition))
	})
}

func (r *reader) partitions() []api.TopicPartition {
	return wire.List(&r.Reader, 2,
		func() api.TopicPartition { return api.TopicPartition{Topic: r.Str(), Partition: r.Int32()} })
}

func (e *Heartbeat) payload() []byte {
	b := wire.PutInt(wire.PutStrings(nil, e.Group, e.MemberID, e.InstanceID), int64(e.Epoch))
	b = wire.PutStrings(b, e.ClientID, e.ClientHost, e.Principal, e.Rack)
	b = wire.PutInt(b, int64(e.RebalanceMs))
	if e.Topics == nil {
		b = wire.PutBool(b, false)
	} else {
		b = wire.PutList(wire.PutBool(b, true), e.Topics, wire.PutString)
	}
	b = putOptional(putOptional(b, e.Regex, wire.PutString), e.Assignor, wire.PutString)
	b = putOwned(b, e.Owned)
	if e.Share {
		b = wire.PutBool(b, true)
	}
	return b
}

func (r *reader) heartbeat() *Heartbeat {
	e := &Heartbeat{
		Group: r.Str(), MemberID: r.Str(), InstanceID: r.Str(), Epoch: r.Int32(), ClientID: r.Str(), ClientHost: r.Str(),
		Principal: r.Str(), Rack: r.Str(),
		RebalanceMs: r.Int32(),
	}
	if r.Bool() {
		e.Topics = append([]string{}, wire.List(&r.Reader, 1, r.Str)...)
	}
	e.Regex, e.Assignor, e.Owned = optional(r, r.Str), optional(r, r.Str), r.owned()
	e.Share = r.More() && r.Bool()
	return e
}

// The payload of a Target names each topic once, however many members share it.
func (e *Target) payload() []byte {
	b := wire.PutString(wire.PutInt(wire.PutString(nil, e.Group), int64(e.Epoch)), e.Assignor)
	names := map[string]uint64{}
	for _, a := range e.Assignments {
		for _, p := range a.Partitions {
			names[p.Topic] = 0
		}
	}
	topics := slices.Sorted(maps.Keys(names))
	for i, t := range topics {
		names[t] = uint64(i)
	}
	b = wire.PutList(b, topics, wire.PutString)
	return wire.PutList(b, e.Assignments, func(b []byte, a TargetPart) []byte {
		return wire.PutList(wire.PutString(b, a.MemberID), a.Partitions, func(b []byte, p TargetPartition) []byte {
			return wire.PutUint(wire.PutInt(wire.PutUint(b, names[p.Topic]), int64(p.Partition)), uint64(p.ID))
		})
	})
}

func (r *reader) target() *Target {
	e := &Target{Group: r.Str(), Epoch: r.Int32(), Assignor: r.Str()}
	topics := wire.List(&r.Reader, 1, r.Str)
	e.Assignments = wire.List(&r.Reader, 2, func() TargetPart {
		return TargetPart{MemberID: r.Str(), Partitions: wire.List(&r.Reader, 3, func() TargetPartition {
			return TargetPartition{api.TopicPartition{Topic: r.topicOf(topics), Partition: r.Int32()}, api.PartitionID(r.Uint())}
		})}
	})
	return e
}

func (r *reader) topicOf(topics []string) string {
	i := r.Uint()
	if i >= uint64(len(topics)) {
		r.Fail("a topic that is not listed")
		return ""
	}
	return topics[i]
}

// putNewer writes what only newer groups have, at the end of a group in a checkpoint. For a group that has just become
// classic again, it writes the members' epochs. For other classic groups it writes nothing.
func putNewer(b []byte, g *group) []byte {
	if !g.newer {
		if was := slices.ContainsFunc(g.sorted(), func(m *member) bool { return m.epoch != 0 }); was {
			return wire.PutList(wire.PutBool(b, false), g.sorted(),
				func(b []byte, m *member) []byte { return wire.PutInt(b, int64(m.epoch)) })
		}
		return b
	}
	b = wire.PutInt(wire.PutBool(b, true), int64(g.targetEpoch))
	for _, m := range g.sorted() {
		b = wire.PutInt(wire.PutInt(b, int64(m.epoch)), int64(m.previous))
		b = putParts(putParts(putParts(b, m.parts), m.revoking), m.target)
		b = wire.PutStrings(wire.PutList(b, m.topics, wire.PutString), m.regex, m.assignor, m.rack, m.principal)
	}
	if g.streams() {
		return putApplication(b, g)
	}
	if slices.ContainsFunc(g.sorted(), func(m *member) bool { return m.newer }) {
		b = wire.PutList(b, g.sorted(), func(b []byte, m *member) []byte { return wire.PutBool(b, m.newer) })
	}
	return b
}

func putParts(b []byte, parts []part) []byte {
	last := ""
	return wire.PutList(b, parts, func(b []byte, p part) []byte {
		topic := p.Topic
		if topic == last {
			topic = ""
		} else {
			last = topic
		}
		return wire.PutInt(wire.PutUint(wire.PutInt(wire.PutString(b, topic), int64(p.Partition)), uint64(p.id)),
			int64(p.epoch))
	})
}

func (r *reader) parts() []part {
	last := ""
	parts := wire.List(&r.Reader, 4, func() part {
		if topic := r.Str(); topic != "" {
			last = topic
		}
		return part{api.TopicPartition{Topic: last, Partition: r.Int32()}, api.PartitionID(r.Uint()), r.Int32()}
	})
	if !slices.IsSortedFunc(parts, compareParts) {
		r.Fail("partitions out of order")
	}
	return parts
}

func (r *reader) newer(g *group) {
	if !r.More() {
		return
	}
	if !r.Bool() {
		epochs := wire.List(&r.Reader, 1, r.Int32)
		for i, m := range g.sorted() {
			if i < len(epochs) {
				m.epoch = epochs[i]
			}
		}
		return
	}
	g.newer, g.targetEpoch = true, r.Int32()
	for _, m := range g.sorted() {
		at := place{epoch: r.Int32(), previous: r.Int32(), parts: r.parts(), revoking: r.parts()}
		m.target, m.topics = r.parts(), wire.List(&r.Reader, 1, r.Str)
		m.regex, m.assignor, m.rack, m.principal = r.Str(), r.Str(), r.Str(), r.Str()
		if r.Err() != nil {
			return
		}
		for _, p := range slices.Concat(at.parts, at.revoking) {
			if g.owners[p.TopicPartition] != nil {
				r.Fail("a partition with two owners")
				return
			}
		}
		g.move(m, at)
	}
	if g.streams() {
		r.application(g)
	} else if r.More() {
		newer := wire.List(&r.Reader, 1, r.Bool)
		for i, m := range g.sorted() {
			m.newer = i < len(newer) && newer[i]
		}
	}
	if g.state != Empty && g.state != Stable || g.targetEpoch > g.generation {
		r.Fail("invalid group state for the consumer protocol (KIP-848)")
	}
}
