package group

import (
	"cmp"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// A group inherits a partition that automatic growth adds to one of its topics: until the group commits there, its
// offset is 0 instead of none. That is derived on each read, so no crash or race can leave a group without it.

// inherits reports whether a group without an offset in a partition starts at its beginning. Any topic may be one that
// the group's members read. since is 0 in groups that are older than all inherited partitions.
func (c *Coordinator) inherits(g *group, tp api.TopicPartition, id api.PartitionID) bool {
	if c.cfg.Inherited == nil || g.share() || id < g.since || len(g.members) == 0 && g.offsets[tp.Topic] == nil {
		return false
	}
	from, to := c.cfg.Inherited(tp.Topic)
	return from <= tp.Partition && tp.Partition < to
}

// positions lists the committed offsets, and the inherited ones of the same topics, by topic and partition.
func (c *Coordinator) positions(g *group) []api.OffsetCommit {
	all := g.commits(c.gone)
	if c.cfg.Inherited == nil {
		return all
	}
	committed := len(all)
	for topic := range g.offsets {
		for p, to := c.cfg.Inherited(topic); p < to; p++ {
			if o := c.position(g, api.TopicPartition{Topic: topic, Partition: p}); IsInherited(o) {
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
