package streamsgroup

import (
	"cmp"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

const (
	// TopologyBytesMax bounds Topology.Bytes.
	TopologyBytesMax = 2 << 20
	// IDBytesMax bounds the ID of a subtopology.
	IDBytesMax = 64
)

// Estimated overheads in memory, in bytes, which include a Plan. A replicated limit counts them, so they cannot change.
const (
	topologyBytes = 2048
	entryBytes    = 256 // a subtopology, or one mention of a topic
	pairBytes     = 48
	indexBytes    = 16
)

// Topology is the structure of an application. It is shared, and never changed.
type Topology struct {
	Epoch         int32
	Subtopologies []Subtopology
}

// Subtopology is a part of a topology that is connected to the other parts only by topics.
type Subtopology struct {
	ID      string
	Sources []string
	// RepartitionSources are the internal topics that the subtopology reads, and RepartitionSinks those it writes.
	RepartitionSources []InternalTopic
	RepartitionSinks   []string
	// Changelogs hold the state. Only subtopologies with changelogs have standby tasks.
	Changelogs   []InternalTopic
	Copartitions []Copartition
}

// InternalTopic is a topic that belongs to the application.
type InternalTopic struct {
	Name              string
	Partitions        int32 // 0: derived from the source topics
	ReplicationFactor int16 // 0 or -1: the cluster's default
	Settings          []Pair
}

// Copartition is a set of input topics that must have equally many partitions. It holds indexes into the fields of the
// same names in its Subtopology.
type Copartition struct{ Sources, RepartitionSources []int16 }

// Translate implements tenancy.Translatable.
func (t *Topology) Translate(tr *tenancy.Translator) {
	tenancy.TranslateEach(tr, &t.Subtopologies, func(s *Subtopology) {
		tenancy.TranslateEach(tr, &s.Sources, tr.Name)
		tenancy.TranslateEach(tr, &s.RepartitionSinks, tr.Name)
		tenancy.TranslateList(tr, &s.RepartitionSources)
		tenancy.TranslateList(tr, &s.Changelogs)
	})
}

// Translate implements tenancy.Translatable. The settings keep the tenant's names, as CreateTopic translates them.
func (t *InternalTopic) Translate(tr *tenancy.Translator) { tr.Name(&t.Name) }

// Inputs lists the topics that the subtopology's tasks read.
func (s *Subtopology) Inputs() []string {
	names := slices.Clone(s.Sources)
	for _, t := range s.RepartitionSources {
		names = append(names, t.Name)
	}
	return names
}

// Topics lists all topics of the topology once, in order.
func (t *Topology) Topics() []string {
	var names []string
	for _, s := range t.Subtopologies {
		names = append(append(names, s.Inputs()...), s.RepartitionSinks...)
		for _, c := range s.Changelogs {
			names = append(names, c.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Bytes estimates the memory of the topology and of its Plan.
func (t *Topology) Bytes() int64 {
	n := int64(topologyBytes)
	for _, s := range t.Subtopologies {
		n += entryBytes + 2*int64(len(s.ID))
		for _, name := range slices.Concat(s.Sources, s.RepartitionSinks) {
			n += entryBytes + int64(len(name))
		}
		for _, topic := range slices.Concat(s.RepartitionSources, s.Changelogs) {
			n += entryBytes + int64(len(topic.Name)) + PairsBytes(topic.Settings)
		}
		for _, c := range s.Copartitions {
			n += pairBytes + indexBytes*int64(len(c.Sources)+len(c.RepartitionSources))
		}
	}
	return n
}

// PairsBytes estimates the memory of settings or tags.
func PairsBytes(pairs []Pair) (n int64) {
	for _, p := range pairs {
		n += pairBytes + int64(len(p.Key)+len(p.Value))
	}
	return n
}

// Sorted returns a copy with the subtopologies in the order of their numbers, and the settings in that of their keys.
func (t *Topology) Sorted() *Topology {
	out := t.withInternal(func(topic *InternalTopic) {
		topic.Settings = slices.Clone(topic.Settings)
		slices.SortStableFunc(topic.Settings, func(a, b Pair) int { return cmp.Compare(a.Key, b.Key) })
	})
	slices.SortStableFunc(out.Subtopologies, func(a, b Subtopology) int {
		return cmp.Or(cmp.Compare(len(a.ID), len(b.ID)), cmp.Compare(a.ID, b.ID))
	})
	return &out
}

// withInternal returns a copy in which each internal topic has been passed to change.
func (t *Topology) withInternal(change func(*InternalTopic)) Topology {
	changed := func(topics []InternalTopic) []InternalTopic {
		topics = slices.Clone(topics)
		for i := range topics {
			change(&topics[i])
		}
		return topics
	}
	out := Topology{Epoch: t.Epoch, Subtopologies: slices.Clone(t.Subtopologies)}
	for i := range out.Subtopologies {
		s := &out.Subtopologies[i]
		s.RepartitionSources, s.Changelogs = changed(s.RepartitionSources), changed(s.Changelogs)
	}
	return out
}

// InvalidTopology returns the error that listeners report as an invalid topology.
func InvalidTopology(format string, args ...any) error {
	return api.Errorf(api.CodeInvalidTopic, "invalid topology: "+format, args...)
}

// Validate finds the faults of a sorted topology that do not depend on the cluster's topics.
func (t *Topology) Validate() error {
	if n := t.Bytes(); n > TopologyBytesMax {
		return InvalidTopology("it takes %d bytes, and %d are allowed", n, TopologyBytesMax)
	}
	for i, s := range t.Subtopologies {
		if err := s.validate(); err != nil {
			return err
		}
		if i > 0 && s.ID == t.Subtopologies[i-1].ID {
			return InvalidTopology("two subtopologies have the ID %q", s.ID)
		}
	}
	derived := t.repartitionCounts(func(string) int32 { return 1 })
	for _, s := range t.Subtopologies {
		for _, topic := range s.RepartitionSources {
			if derived[topic.Name] == 0 {
				return InvalidTopology("the partition count of %s cannot be derived: no chain of at most %d repartition "+
					"topics leads to it from a source topic", topic.Name, roundsMax)
			}
		}
	}
	return nil
}

func (s *Subtopology) validate() error {
	if len(s.ID) > IDBytesMax {
		return InvalidTopology("the ID of a subtopology has more than %d bytes", IDBytesMax)
	}
	if len(s.Sources)+len(s.RepartitionSources) == 0 {
		return InvalidTopology("subtopology %q reads no topic", s.ID)
	}
	for _, topic := range s.Changelogs {
		if topic.Partitions != 0 {
			return InvalidTopology("changelog %s has a partition count, which only its input topics can decide", topic.Name)
		}
	}
	for _, topic := range s.RepartitionSources {
		if topic.Partitions < 0 {
			return InvalidTopology("repartition topic %s has a negative partition count", topic.Name)
		}
	}
	if !s.IndexesInRange() {
		return InvalidTopology("a copartition group of subtopology %q refers to a topic that is not listed", s.ID)
	}
	return nil
}

// IndexesInRange reports whether all copartition groups refer to listed topics. NewPlan requires that.
func (s *Subtopology) IndexesInRange() bool {
	outside := func(indexes []int16, n int) bool {
		return slices.ContainsFunc(indexes, func(i int16) bool { return i < 0 || int(i) >= n })
	}
	return !slices.ContainsFunc(s.Copartitions, func(c Copartition) bool {
		return outside(c.Sources, len(s.Sources)) || outside(c.RepartitionSources, len(s.RepartitionSources))
	})
}
