// Package rules maps MQTT topics to partitions, by the setting mqtt.filters of each topic.
package rules

import (
	"cmp"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Source is a partition that serves MQTT.
type Source struct {
	ID api.PartitionID
	api.TopicPartition
	Of *metadata.Topic
	// Named is the MQTT topic of all records of a named source, and empty in the others.
	Named   string
	filters []string
	// reserved says that only named sources may deliver under a name with mqtt.NamedPrefix.
	reserved bool
}

// Name returns the MQTT topic of a record. That is its key if the filters match the key, and else the topic's name.
func (s *Source) Name(key []byte) string {
	if s.Named != "" {
		return s.Named
	}
	name, own := string(key), tenancy.Local(s.Topic)
	matches := func(f string) bool { return filter.Match(f, name) }
	if filter.ValidTopic(name) && (own == mqtt.DefaultTopic || slices.ContainsFunc(s.filters, matches)) {
		return name
	}
	return own
}

// Serves reports whether a record of the source can have an MQTT topic name. Whoever may write to the source can reach
// the subscribers of these names, and of no others.
func (s *Source) Serves(name []byte) bool {
	return s.Named == "" && len(name) > 0 && name[0] != '$' && s.Name(name) == string(name)
}

// Sources are partitions by their IDs.
type Sources map[api.PartitionID]*Source

type rule struct {
	rank   string
	filter string
	topic  *metadata.Topic
}

// Table has one tenant's rules.
type Table struct {
	Sources Sources
	// Default is nil until mqtt.DefaultTopic exists.
	Default *metadata.Topic
	// MaxBatchBytes is the largest max.message.bytes of the topics.
	MaxBatchBytes int
	rules         filter.Tree[rule]
	all           []rule
}

// Set has the rules of one state of the metadata. It never changes.
type Set struct {
	Metadata *metadata.State
	Sources  Sources // without the named ones
	tables   map[tenancy.Key]*Table
}

// New finds the rules in the metadata.
func New(cluster *metadata.State) *Set {
	s := &Set{Metadata: cluster, Sources: Sources{}, tables: map[tenancy.Key]*Table{}}
	for _, topic := range cluster.MQTTTopics() {
		tenant, name := tenancy.Split(topic.Name)
		filters := topic.MQTTFilters()
		if filters == nil && name != mqtt.DefaultTopic || topic.Internal || api.OriginalTopic(name) != name {
			continue
		}
		t := s.Of(tenant)
		if s.tables[tenant] = t; name == mqtt.DefaultTopic {
			t.Default = topic
		}
		t.MaxBatchBytes = max(t.MaxBatchBytes, cluster.TopicConfig(topic, api.NoBroker).MaxMessageBytes)
		for _, f := range filters {
			r := rule{rank(f), f, topic}
			t.rules.Add(f, r)
			t.all = append(t.all, r)
		}
		for _, p := range topic.Partitions {
			source := &Source{ID: api.PartitionID(p.Group), Of: topic, filters: filters, reserved: s.NamesTopics(),
				TopicPartition: api.TopicPartition{Topic: topic.Name, Partition: p.Partition}}
			s.Sources[source.ID], t.Sources[source.ID] = source, source
		}
	}
	return s
}

// Of returns a tenant's table, which may be empty.
func (s *Set) Of(tenant tenancy.Key) *Table {
	if t := s.tables[tenant]; t != nil {
		return t
	}
	return &Table{Sources: Sources{}}
}

// rank orders the filters that match one topic: from the left, a name comes before +, and + before #.
func rank(f string) string {
	var out []byte
	for level := range strings.SplitSeq(f, "/") {
		out = append(out, byte(1+slices.Index([]string{"+", "#"}, level)))
	}
	return string(out)
}

// fallback is the rule of the default topic, which every other rule precedes.
func (t *Table) fallback() rule { return rule{rank: "\xff", topic: t.Default} }

// precedes reports whether r wins if both rules match a name.
func (r rule) precedes(other rule) bool {
	return other.topic == nil || cmp.Or(cmp.Compare(r.rank, other.rank), cmp.Compare(r.topic.Name, other.topic.Name)) < 0
}

// Route returns the partition that stores an MQTT topic, or nil. Among equal filters, the first topic by name wins.
func (t *Table) Route(name string) *Source {
	best := t.fallback()
	t.rules.Match(name, func(r rule) {
		if r.precedes(best) {
			best = r
		}
	})
	if best.topic == nil {
		return nil
	}
	p := best.topic.Partitions[best.topic.PartitionForKey([]byte(name))]
	return t.Sources[api.PartitionID(p.Group)]
}
