package metadata

import (
	"cmp"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pmap"
	"github.com/flotilla-log/flotilla/broker/internal/module/topicrules"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// topicIndex is derived from the topics when a command ends. So a command sees the index of the State before it.
type topicIndex struct {
	labels           pmap.Map[string, struct{}] // each key is a label followed by the name of a topic that has it
	partitionCount   int
	tenantPartitions pmap.Map[tenancy.Key, int]
	counts           pmap.Map[api.BrokerID, BrokerCounts]
	partitions       pmap.Map[transport.GroupID, *Partition]
	onBroker         pmap.Map[api.BrokerID, groupSet]
	unsettled        groupSet
}

type groupSet = pmap.Map[transport.GroupID, struct{}]

// BrokerCounts counts the partitions in which a broker has a role.
type BrokerCounts struct {
	Desired   int // it is in Partition.Replicas
	Preferred int // it is the first of those
	Leaders   int // it is Partition.Leader
}

// A label is a property by which topics are looked up. No label is a prefix of another.
const (
	labelStream  = "s"
	labelMQTT    = "q"
	labelPending = "r"
	labelPaused  = "p"
)

func labelID(id [16]byte) string          { return "i" + string(id[:]) }
func labelMirror(link string) string      { return "m" + link + "\x00" }
func labelDeadLetter(topic string) string { return "d" + topic + "\x00" }
func labelDotted(name string) string      { return "c" + withoutDots(name) + "\x00" }

func (t *Topic) labels(name string) (out []string) {
	if t == nil {
		return nil
	}
	out = append(out, labelID(t.ID))
	if strings.Contains(name, ".") {
		out = append(out, labelDotted(name))
	}
	if target := t.Settings[DeadLetterTopic]; target != "" {
		out = append(out, labelDeadLetter(target))
	}
	if t.Mirror != nil {
		out = append(out, labelMirror(t.Mirror.Link))
	}
	if topicrules.StoresMQTT(name, t.Settings) {
		out = append(out, labelMQTT)
	}
	if t.Shards != nil {
		out = append(out, labelStream)
	}
	if t.Origin != nil && t.Origin.Pending {
		out = append(out, labelPending)
	}
	if t.RetentionPaused() {
		out = append(out, labelPaused)
	}
	return out
}

// indexTopics updates the index of an unpublished State, which still describes old.
func (s *State) indexTopics(old *State) {
	x, b := ownTables(s), new(pmap.Batch)
	for name, c := range x.topics.Diff(storedTables(old).topics, pmap.Same) {
		x.relabel(b, name, c.Old.labels(name), c.New.labels(name))
		before, after := c.Old.partitions(), c.New.partitions()
		x.partitionCount += len(after) - len(before)
		addTo(b, &x.tenantPartitions, tenancy.Of(name), len(after)-len(before))
		x.replace(b, before, after)
	}
	for group, c := range x.partitions.Diff(storedTables(old).partitions, pmap.Same) {
		include(b, &x.unsettled, group, c.New != nil && c.New.unsettled())
		x.move(b, group, c.Old.brokers(), c.New.brokers())
	}
}

func (x *topicIndex) relabel(b *pmap.Batch, name string, before, after []string) {
	if slices.Equal(before, after) {
		return
	}
	for _, label := range slices.Concat(before, after) {
		include(b, &x.labels, label+name, slices.Contains(after, label))
	}
}

// replace follows a change of one topic's partitions.
func (x *topicIndex) replace(b *pmap.Batch, before, after []*Partition) {
	for i, p := range after {
		if i >= len(before) || before[i] != p {
			x.count(b, p, 1)
			x.partitions.Put(b, p.Group, p)
		}
	}
	for i, p := range before {
		if i >= len(after) || after[i] != p {
			x.count(b, p, -1)
			if x.partitions.At(p.Group) == p { // else it has a successor, in this topic or in a retained one
				x.partitions.Remove(b, p.Group)
			}
		}
	}
}

func (x *topicIndex) count(b *pmap.Batch, p *Partition, delta int) {
	for i, r := range p.Replicas {
		c := x.counts.At(r.Broker)
		if c.Desired += delta; i == 0 {
			c.Preferred += delta
		}
		store(b, &x.counts, r.Broker, c)
	}
	c := x.counts.At(p.Leader)
	c.Leaders += delta
	store(b, &x.counts, p.Leader, c)
}

func (x *topicIndex) move(b *pmap.Batch, group transport.GroupID, before, after []api.BrokerID) {
	for _, id := range slices.Concat(before, after) {
		if on := slices.Contains(after, id); on != slices.Contains(before, id) {
			set := x.onBroker.At(id)
			include(b, &set, group, on)
			store(b, &x.onBroker, id, set)
		}
	}
}

func (t *Topic) partitions() []*Partition {
	if t == nil {
		return nil
	}
	return t.Partitions
}

// brokers lists those for which On is true.
func (p *Partition) brokers() []api.BrokerID {
	if p == nil {
		return nil
	}
	ids := BrokerIDs(p.Known())
	slices.Sort(ids)
	return slices.Compact(ids)
}

func (p *Partition) unsettled() bool {
	return len(p.Replicas) == 0 || p.Leader != p.Replicas[0].Broker || p.Settled != p.Revision ||
		p.Reassignment != nil || len(p.Quarantined) > 0 || len(p.Former) > 0 || p.Moving()
}

// include adds a key to a set, or removes it.
func include[K cmp.Ordered](b *pmap.Batch, set *pmap.Map[K, struct{}], key K, member bool) {
	if member {
		set.Put(b, key, struct{}{})
	} else {
		set.Remove(b, key)
	}
}

// store sets a key in a map that omits zero values.
func store[K cmp.Ordered, V comparable](b *pmap.Batch, m *pmap.Map[K, V], key K, value V) {
	var zero V
	if value == zero {
		m.Remove(b, key)
	} else if value != m.At(key) {
		m.Put(b, key, value)
	}
}

func addTo[K cmp.Ordered](b *pmap.Batch, counts *pmap.Map[K, int], key K, delta int) {
	store(b, counts, key, counts.At(key)+delta)
}
