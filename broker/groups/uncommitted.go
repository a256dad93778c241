package groups

import (
	"cmp"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
)

// A coordinator knows only the partitions that a group has committed or is assigned. The other partitions of the
// group's topics are unread, and count towards its lag.

// blankOffsets returns an entry without an offset for each partition of the topics that occur in offsets.
func (g *Groups) blankOffsets(offsets []api.GroupOffset) (blanks []api.GroupOffset) {
	s := g.route.Metadata.Latest()
	done := map[string]bool{coordinators.Topic: true} // it has no lag: see fillLag
	for _, o := range offsets {
		t := s.Topic(o.Topic)
		if t == nil || done[o.Topic] {
			continue
		}
		done[o.Topic] = true
		for _, p := range t.Partitions {
			none := api.OffsetCommit{TopicPartition: p.TP(), Offset: -1, LeaderEpoch: -1, CommitTime: -1}
			blanks = append(blanks, api.GroupOffset{OffsetCommit: none})
		}
	}
	return blanks
}

// withUncommitted returns one group's offsets in all partitions of its topics, in order.
func (g *Groups) withUncommitted(offsets []api.GroupOffset) []api.GroupOffset {
	all := slices.Concat(offsets, g.blankOffsets(offsets))
	slices.SortStableFunc(all, func(x, y api.GroupOffset) int {
		return cmp.Or(cmp.Compare(x.Topic, y.Topic), cmp.Compare(x.Partition, y.Partition))
	})
	return slices.CompactFunc(all, func(x, y api.GroupOffset) bool { return x.TopicPartition == y.TopicPartition })
}
