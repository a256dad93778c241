package rules

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// namedBit is set in the ID of a named source: a partition that clients use through mqtt.NamedPrefix. The same
// partition can also be a source through its topic's filters. With two IDs, a session has a position in each, and gets
// a copy under each name. The replicated state stores these IDs.
const namedBit api.PartitionID = 1 << 62

// PartitionID returns the ID under which the log knows the partition.
func (s *Source) PartitionID() api.PartitionID { return s.ID &^ namedBit }

func namedSource(t *metadata.Topic, partition int32) *Source {
	return &Source{ID: api.PartitionID(t.Partitions[partition].Group) | namedBit, Of: t,
		TopicPartition: api.TopicPartition{Topic: t.Name, Partition: partition},
		Named:          mqtt.NamedPrefix + tenancy.Local(t.Name)}
}

// ID returns the ID of a partition as a named source, or as a source of the rules. It is 0 for an unknown partition.
func (s *Set) ID(tp api.TopicPartition, named bool) api.PartitionID {
	t := s.Metadata.Topic(tp.Topic)
	if t == nil || tp.Partition < 0 || int(tp.Partition) >= len(t.Partitions) {
		return 0
	}
	id := api.PartitionID(t.Partitions[tp.Partition].Group)
	if named {
		return id | namedBit
	}
	return id
}

// Hides reports whether a record with this name reaches no subscriber, because it would pass for one of another topic.
func (s *Source) Hides(name string) bool { return s.reserved && mqtt.IsNamed(name) }

// NamesTopics reports whether mqtt.NamedPrefix names Flotilla topics. Until then, it begins ordinary MQTT topics.
func (s *Set) NamesTopics() bool { return s.Metadata.Level >= feature.MQTTCrossings }

// reachable accepts nil.
func (s *Set) reachable(t *metadata.Topic) bool {
	return t != nil && !t.Internal && !api.IsRetainedTopic(t.Name) && s.NamesTopics()
}

// namedTopic returns a tenant's topic, or nil if MQTT clients cannot use one of that name.
func (s *Set) namedTopic(tenant tenancy.Key, name string) *metadata.Topic {
	t := s.Metadata.Topic(tenant.Qualify(name))
	if !s.reachable(t) || tenancy.Of(t.Name) != tenant {
		return nil
	}
	return t
}

// CheckName returns why a tenant's clients cannot use a topic name after mqtt.NamedPrefix. The topic need not exist.
func (s *Set) CheckName(tenant tenancy.Key, name string) error {
	if t := s.Metadata.Topic(tenant.Qualify(name)); tenancy.Local(name) != name || t != nil && !s.reachable(t) {
		return api.Errorf(api.CodeInvalidTopic, "MQTT clients cannot use the topic %q", name)
	}
	return metadata.ValidateTopicName(name)
}

// NamedSources returns the partitions that a filter with mqtt.NamedPrefix reads.
func (s *Set) NamedSources(tenant tenancy.Key, filter string) Sources {
	sources := Sources{}
	if t := s.namedTopic(tenant, filter[len(mqtt.NamedPrefix):]); t != nil {
		for _, p := range t.Partitions {
			source := namedSource(t, p.Partition)
			sources[source.ID] = source
		}
	}
	return sources
}

// Source returns a source of either kind, or nil.
func (s *Set) Source(id api.PartitionID) *Source {
	if id&namedBit == 0 {
		return s.Sources[id]
	}
	p := s.Metadata.PartitionOf(transport.GroupID(id &^ namedBit))
	if p == nil {
		return nil
	}
	if t := s.Metadata.Topic(p.Topic); s.reachable(t) {
		return namedSource(t, p.Partition)
	}
	return nil
}

// Route returns the partition that stores a client's message, or nil. If the message names a topic and no key, its
// client ID selects the partition, which keeps the client's messages in order.
func (s *Set) Route(tenant tenancy.Key, m *mqtt.Message) *Source {
	name, key, named := mqtt.SplitNamed(m.Topic)
	if !named || !s.NamesTopics() {
		return s.Of(tenant).Route(m.Topic)
	}
	t := s.namedTopic(tenant, name)
	if t == nil {
		return nil
	}
	if key == "" {
		key = m.ClientID
	}
	return namedSource(t, t.PartitionForKey([]byte(key)))
}
