package group

import (
	"math"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/streamsgroup"
	"github.com/flotilla-log/flotilla/broker/wire"
)

// The events of streams groups begin with their own fields, and end with the payload of the event that they embed.

func (e *streamsHeartbeat) payload() []byte {
	b := wire.PutBool(nil, e.topology != nil)
	if e.topology != nil {
		b = putTopology(b, e.topology)
	}
	b = wire.PutBool(wire.PutBool(putOptional(b, e.profile, putProfile), e.delay), e.shutdown)
	return append(b, e.Heartbeat.payload()...)
}

func (r *reader) streamsHeartbeat() *streamsHeartbeat {
	e := &streamsHeartbeat{topology: optional(r, r.topology), profile: optional(r, r.profile), delay: r.Bool(),
		shutdown: r.Bool(), Heartbeat: *r.heartbeat()}
	if e.Epoch == 0 && (e.topology == nil || e.profile == nil) {
		r.Fail("a member joins a streams group without a topology or a profile")
	}
	return e
}

func (e *streamsTarget) payload() []byte {
	return append(putBasis(nil, e.basis), e.Target.payload()...)
}

func (r *reader) streamsTarget() *streamsTarget {
	return &streamsTarget{basis: r.basis(), Target: *r.target()}
}

func putBasis(b []byte, v basis) []byte {
	return wire.PutInt(wire.PutUint(wire.PutList(b, v.counts, putNumber), uint64(v.next)), int64(v.standbys))
}

func (r *reader) basis() basis {
	return basis{counts: wire.List(&r.Reader, 1, r.Int32), next: api.PartitionID(r.Uint()), standbys: r.Int32()}
}

func putNumber[T int16 | int32](b []byte, n T) []byte { return wire.PutInt(b, int64(n)) }

func (r *reader) between(least, most int64) int64 {
	n := r.Int()
	if n < least || n > most {
		r.Fail("a number out of range")
	}
	return n
}

func (r *reader) short() int16 { return int16(r.between(math.MinInt16, math.MaxInt16)) }

func putTopology(b []byte, t *streamsgroup.Topology) []byte {
	return wire.PutList(putNumber(b, t.Epoch), t.Subtopologies, func(b []byte, s streamsgroup.Subtopology) []byte {
		b = wire.PutList(wire.PutString(b, s.ID), s.Sources, wire.PutString)
		b = wire.PutList(b, s.RepartitionSources, putInternalTopic)
		b = wire.PutList(b, s.RepartitionSinks, wire.PutString)
		b = wire.PutList(b, s.Changelogs, putInternalTopic)
		return wire.PutList(b, s.Copartitions, func(b []byte, c streamsgroup.Copartition) []byte {
			return wire.PutList(wire.PutList(b, c.Sources, putNumber), c.RepartitionSources, putNumber)
		})
	})
}

func (r *reader) topology() streamsgroup.Topology {
	return streamsgroup.Topology{Epoch: r.Int32(), Subtopologies: wire.List(&r.Reader, 6, r.subtopology)}
}

func (r *reader) subtopology() streamsgroup.Subtopology {
	s := streamsgroup.Subtopology{
		ID: r.Str(), Sources: wire.List(&r.Reader, 1, r.Str), RepartitionSources: wire.List(&r.Reader, 4, r.internalTopic),
		RepartitionSinks: wire.List(&r.Reader, 1, r.Str), Changelogs: wire.List(&r.Reader, 4, r.internalTopic),
		Copartitions: wire.List(&r.Reader, 2, func() streamsgroup.Copartition {
			return streamsgroup.Copartition{Sources: wire.List(&r.Reader, 1, r.short),
				RepartitionSources: wire.List(&r.Reader, 1, r.short)}
		}),
	}
	if !s.IndexesInRange() {
		r.Fail("a copartition group with a topic that is not listed")
	}
	return s
}

func putInternalTopic(b []byte, t streamsgroup.InternalTopic) []byte {
	return putPairs(putNumber(putNumber(wire.PutString(b, t.Name), t.Partitions), t.ReplicationFactor), t.Settings)
}

func (r *reader) internalTopic() streamsgroup.InternalTopic {
	return streamsgroup.InternalTopic{Name: r.Str(), Partitions: r.Int32(), ReplicationFactor: r.short(),
		Settings: r.pairs()}
}

func putPairs(b []byte, pairs []streamsgroup.Pair) []byte {
	return wire.PutList(b, pairs, func(b []byte, p streamsgroup.Pair) []byte { return wire.PutStrings(b, p.Key, p.Value) })
}

func (r *reader) pairs() []streamsgroup.Pair {
	return wire.List(&r.Reader, 2, func() streamsgroup.Pair { return streamsgroup.Pair{Key: r.Str(), Value: r.Str()} })
}

func putProfile(b []byte, p streamsgroup.Profile) []byte {
	b = wire.PutStrings(putNumber(b, p.TopologyEpoch), p.Process, p.Endpoint.Host)
	b = putPairs(wire.PutInt(b, int64(p.Endpoint.Port)), p.Tags)
	return wire.PutList(wire.PutList(b, p.Offsets, putTaskOffset), p.EndOffsets, putTaskOffset)
}

func (r *reader) profile() streamsgroup.Profile {
	return streamsgroup.Profile{
		TopologyEpoch: r.Int32(), Process: r.Str(),
		Endpoint: streamsgroup.Endpoint{Host: r.Str(), Port: uint16(r.between(0, math.MaxUint16))}, Tags: r.pairs(),
		Offsets: wire.List(&r.Reader, 3, r.taskOffset), EndOffsets: wire.List(&r.Reader, 3, r.taskOffset),
	}
}

func putTaskOffset(b []byte, o streamsgroup.TaskOffset) []byte {
	return wire.PutInt(putNumber(wire.PutString(b, o.Subtopology), o.Partition), o.Offset)
}

func (r *reader) taskOffset() streamsgroup.TaskOffset {
	return streamsgroup.TaskOffset{Task: streamsgroup.Task{Subtopology: r.Str(), Partition: r.Int32()}, Offset: r.Int()}
}

// putApplication writes what only streams groups have, at the end of a group in a checkpoint.
func putApplication(b []byte, g *group) []byte {
	b = putBasis(putTopology(b, g.app.topology), g.app.basis)
	b = putNumber(wire.PutString(b, g.app.shutdownBy), g.app.endpointEpoch)
	for _, m := range g.sorted() {
		b = putProfile(b, *m.profile)
	}
	return b
}

func (r *reader) application(g *group) {
	topology, basis := r.topology(), r.basis()
	if r.Err() != nil {
		return
	}
	g.app = newApplication(&topology)
	g.app.setBasis(basis)
	g.app.shutdownBy, g.app.endpointEpoch = r.Str(), r.Int32()
	for _, m := range g.sorted() {
		m.profile = new(r.profile())
	}
}
