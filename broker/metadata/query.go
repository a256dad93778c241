package metadata

import (
	"iter"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pmap"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// TopicCount counts the topics.
func (s *State) TopicCount() int { return topicTable(s).Len() }

// AllTopics yields the topics by name.
func (s *State) AllTopics() iter.Seq2[string, *Topic] { return topicTable(s).All() }

// TopicsFrom is AllTopics without the names before first.
func (s *State) TopicsFrom(first string) iter.Seq2[string, *Topic] { return topicTable(s).From(first) }

// TopicNames returns the names of all topics, sorted.
func (s *State) TopicNames() []string { return keysOf(s.AllTopics()) }

// Streams yields the topics that have shards, by name.
func (s *State) Streams() iter.Seq2[string, *Topic] { return s.labelled(labelStream) }

// MQTTTopics yields the topics that have MQTT filters, and the default MQTT topic of each tenant, by name.
func (s *State) MQTTTopics() iter.Seq2[string, *Topic] { return s.labelled(labelMQTT) }

// PendingTopics yields the restored topics that still depend on their backups, by name.
func (s *State) PendingTopics() iter.Seq2[string, *Topic] { return s.labelled(labelPending) }

// PausedTopics yields the topics whose retention is paused, by name.
func (s *State) PausedTopics() iter.Seq2[string, *Topic] { return s.labelled(labelPaused) }

// DeadLetterSources yields the topics whose own settings name a dead-letter topic, by name.
func (s *State) DeadLetterSources(target string) iter.Seq2[string, *Topic] {
	return s.labelled(labelDeadLetter(target))
}

func (s *State) labelled(label string) iter.Seq2[string, *Topic] {
	x := tablesOf(s)
	return func(yield func(string, *Topic) bool) {
		for key := range pmap.WithPrefix(x.labels, label) {
			if name := key[len(label):]; !yield(name, x.topics.At(name)) {
				return
			}
		}
	}
}

// WithTopic returns an indexed copy of the State with a topic added or replaced, for planning. Each partition needs a
// Raft group of its own.
func (s *State) WithTopic(t *Topic) *State {
	ch := newChange(s.Indexed(), s.Version)
	ch.putTopic(t)
	return ch.done()
}

// PartitionOf returns the partition that has a Raft group, or nil.
func (s *State) PartitionOf(group transport.GroupID) *Partition {
	return tablesOf(s).partitions.At(group)
}

// PartitionDeleted is GroupDeleted without the map of all groups.
func (s *State) PartitionDeleted(group transport.GroupID) bool {
	return group != Group && group < s.NextGroup && s.PartitionOf(group) == nil && !s.keeps(group)
}

// AllPartitions yields the partitions by Raft group.
func (s *State) AllPartitions() iter.Seq[*Partition] {
	return func(yield func(*Partition) bool) {
		tablesOf(s).partitions.All()(func(_ transport.GroupID, p *Partition) bool { return yield(p) })
	}
}

// PartitionsOn yields the partitions that are On a broker, by Raft group.
func (s *State) PartitionsOn(id api.BrokerID) iter.Seq[*Partition] {
	x := tablesOf(s)
	return x.partitionsIn(x.onBroker.At(id))
}

// Unsettled yields, by Raft group, the partitions that are moving or being reassigned, have quarantined or former
// replicas, have a revision that their leader has not confirmed, or are not led by their preferred leader.
func (s *State) Unsettled() iter.Seq[*Partition] {
	x := tablesOf(s)
	return x.partitionsIn(x.unsettled)
}

func (x *tables) partitionsIn(set groupSet) iter.Seq[*Partition] {
	return func(yield func(*Partition) bool) {
		set.All()(func(group transport.GroupID, _ struct{}) bool { return yield(x.partitions.At(group)) })
	}
}

// CountsOf returns the counts of a broker. The Leaders of api.NoBroker are the partitions without a leader.
func (s *State) CountsOf(id api.BrokerID) BrokerCounts { return tablesOf(s).counts.At(id) }

// GroupCount counts the groups that have settings.
func (s *State) GroupCount() int { return tablesOf(s).groups.Len() }

// AllGroups yields the groups that have settings, by name.
func (s *State) AllGroups() iter.Seq2[string, map[string]string] { return tablesOf(s).groups.All() }

// GroupsFrom is AllGroups without the names before first.
func (s *State) GroupsFrom(first string) iter.Seq2[string, map[string]string] {
	return tablesOf(s).groups.From(first)
}

// GroupNames returns the names of the groups that have settings, sorted.
func (s *State) GroupNames() []string { return keysOf(s.AllGroups()) }

// Subscriptions yields the groups that have a value of api.SubscriptionTopic, by name. See Topic.SubscribedAs.
func (s *State) Subscriptions(topicAndID string) iter.Seq2[string, map[string]string] {
	return s.SubscriptionsFrom(topicAndID, "")
}

// SubscriptionsFrom is Subscriptions without the names before first.
func (s *State) SubscriptionsFrom(topicAndID, first string) iter.Seq2[string, map[string]string] {
	return tablesOf(s).subscribers.At(topicAndID).settings.From(first)
}

// SubscriptionCount counts what Subscriptions yields.
func (s *State) SubscriptionCount(topicAndID string) int {
	return tablesOf(s).subscribers.At(topicAndID).settings.Len()
}

// PushOwner returns the owner of a push subscription.
func (s *State) PushOwner(group string) (PushOwner, bool) { return tablesOf(s).pushOwners.Get(group) }

// Extension returns the longest retention extension among a topic's subscriptions, or 0.
func (s *State) Extension(t *Topic) time.Duration { return subscribersOf(s, t).extensions.Max() }

func subscribersOf(s *State, t *Topic) subscribers {
	if all := tablesOf(s).subscribers; all.Len() > 0 {
		return all.At(t.SubscribedAs())
	}
	return subscribers{}
}

func keysOf[V any](entries iter.Seq2[string, V]) (keys []string) {
	for key := range entries {
		keys = append(keys, key)
	}
	return keys
}
