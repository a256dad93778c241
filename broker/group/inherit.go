package group

import (
	"cmp"
	"slices"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/group/assign"
)

// A group inherits a partition that automatic growth adds to one of its topics: until the group commits there, its
// offset is 0 instead of none. That is derived on each read, so no crash or race can leave a group without it.

// inherits reports whether a group without an offset in a partition starts at its beginning. since is 0 in groups
// that are older than all inherited partitions.
func (c *Coordinator) inherits(g *group, tp api.TopicPartition, id api.PartitionID, reads func(string) bool) bool {
	if c.cfg.Inherited == nil || g.share() || id < g.since {
		return false
	}
	from, to := c.cfg.Inherited(tp.Topic)
	return from <= tp.Partition && tp.Partition < to && reads(tp.Topic)
}

// topicTest returns a test of whether the group has an offset in a topic or may subscribe to it. The test decodes the
// members' subscriptions at most once, and is valid until the group changes.
func (g *group) topicTest() func(topic string) bool {
	subscribed := sync.OnceValues(g.subscribedOrAssigned)
	return func(topic string) bool {
		if g.offsets[topic] != nil || len(g.members) == 0 {
			return g.offsets[topic] != nil
		}
		if g.status() != Stable.String() || g.protocolType != assign.ProtocolType { // members may own any partition
			return true
		}
		topics, known := subscribed()
		return !known || topics[topic]
	}
}

// positions lists the committed offsets, and the inherited ones of the same topics, by topic and partition.
func (c *Coordinator) positions(g *group) []api.OffsetCommit {
	all := g.commits(c.gone)
	if c.cfg.Inherited == nil {
		return all
	}
	committed, reads := len(all), g.topicTest()
	for topic := range g.offsets {
		for p, to := c.cfg.Inherited(topic); p < to; p++ {
			if o := c.position(g, api.TopicPartition{Topic: topic, Partition: p}, reads); IsInherited(o) {
				all = append(all, o)
			}
		}
	}
	if len(all) > committed {
		slices.SortFunc(all, func(a, b api.OffsetCommit) int {
			return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
	}
	return all
}

// IsInherited reports whether an offset stands for the start of an added partition, and was never committed.
func IsInherited(o api.OffsetCommit) bool { return o.Younger && o.Offset >= 0 }

// subscribedOrAssigned adds to subscribed the topics that a client's own assignor has handed out.
func (g *group) subscribedOrAssigned() (map[string]bool, bool) {
	topics, known := g.subscribed()
	if !known || g.newer {
		return topics, known
	}
	for _, m := range g.members {
		tps, _ := codecOf(g.id).decodeAssignment(m.assignment) // it may be empty
		for _, tp := range tps {
			topics[tp.Topic] = true
		}
	}
	return topics, true
}
