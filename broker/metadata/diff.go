package metadata

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/base/pmap"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
)

// These methods compare any two States. A nil State is empty. They take O(log n) for each change, except across the
// installation of a snapshot: the States then share nothing, and all topics and partitions count as changed.

// ChangedTopics yields each topic that differs, as it is in old and in s, by name. A missing topic is nil. A topic
// also changes with each of its partitions.
func (s *State) ChangedTopics(old *State) iter.Seq2[*Topic, *Topic] {
	return changed(tablesOf(old).topics, tablesOf(s).topics)
}

// ChangedPartitions yields each partition that differs, as it is in old and in s, by Raft group. A missing partition
// is nil.
func (s *State) ChangedPartitions(old *State) iter.Seq2[*Partition, *Partition] {
	return changed(tablesOf(old).partitions, tablesOf(s).partitions)
}

func changed[K cmp.Ordered, V comparable](before, after pmap.Map[K, V]) iter.Seq2[V, V] {
	return func(yield func(V, V) bool) {
		after.Diff(before, pmap.Same)(func(_ K, c pmap.Change[V]) bool { return yield(c.Old, c.New) })
	}
}

// ChangedGroups yields the groups whose settings, catalog objects or push owner differ, by name.
func (s *State) ChangedGroups(old *State) iter.Seq[string] {
	s, old = s.Indexed(), old.Indexed()
	names := slices.Concat(
		keysOf(storedTables(s).groups.Diff(storedTables(old).groups, sameSettings)),
		keysOf(storedTables(s).pushOwners.Diff(storedTables(old).pushOwners, pmap.Same)),
		s.Catalog.Changed(old.Catalog, catalog.GroupScope))
	slices.Sort(names)
	return slices.Values(slices.Compact(names))
}

func sameSettings(a, b map[string]string) bool { return sameMap(a, b) || maps.Equal(a, b) }

// ChangedExtensions yields the topics of s whose Extension differs.
func (s *State) ChangedExtensions(old *State) iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) {
		for id, c := range tablesOf(s).subscribers.Diff(tablesOf(old).subscribers, pmap.Same) {
			if c.Old.extensions.Max() == c.New.extensions.Max() {
				continue
			}
			if t := s.Topic(s.SubscribedTopic(id)); t != nil && !yield(t) {
				return
			}
		}
	}
}
