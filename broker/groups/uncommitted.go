package groups

import (
	"cmp"
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/metrics"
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

// addUncommitted adds the uncommitted partitions to sums of lag. known has the entries of each sum, in order. Each
// topic is measured once, so the memory does not grow with the product of groups and partitions.
func (g *Groups) addUncommitted(ctx context.Context, sums []metrics.Lag, known [][]api.GroupOffset) {
	s := g.route.Metadata.Latest()
	var partlyRead []api.GroupOffset
	for i, sum := range sums {
		if t := s.Topic(sum.Topic); t != nil && len(known[i]) < len(t.Partitions) {
			partlyRead = append(partlyRead, known[i][0])
		}
	}
	blanks := g.blankOffsets(partlyRead)
	if len(blanks) == 0 {
		return
	}
	g.fillLag(ctx, blanks)
	unread := map[string][]api.GroupOffset{}
	for _, o := range blanks {
		if o.Lag > 0 {
			unread[o.Topic] = append(unread[o.Topic], o)
		}
	}
	byPartition := func(o api.GroupOffset, partition int32) int { return cmp.Compare(o.Partition, partition) }
	for i := range sums {
		for _, o := range unread[sums[i].Topic] {
			if _, found := slices.BinarySearchFunc(known[i], o.Partition, byPartition); !found {
				sums[i].Records += o.Lag
				sums[i].Time = max(sums[i].Time, o.LagTime)
			}
		}
	}
}
