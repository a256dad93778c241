package groups

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/group"
)

// inheritedPartitions implements group.Config.Inherited.
func (g *Groups) inheritedPartitions(topic string) (from, to int32) {
	if t := g.route.Metadata.Latest().Topic(topic); t != nil && t.Inheritance.From > 0 {
		return t.Inheritance.From, int32(len(t.Partitions))
	}
	return 0, 0
}

// raiseInherited moves inherited offsets to the log start. Once retention has removed offset 0, a consumer would
// otherwise reset to the end. If a leader does not answer, the offset stays 0 and its Err has CodeLeaderNotAvailable.
func (g *Groups) raiseInherited(ctx context.Context, offsets []api.OffsetCommit) {
	var tps []api.TopicPartition
	for _, o := range offsets {
		if group.IsInherited(o) {
			tps = append(tps, o.TopicPartition)
		}
	}
	if tps == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, g.route.CallTimeout/4)
	defer cancel()
	bounds := g.boundsOf(ctx, tps)
	for i, o := range offsets {
		if s := bounds[o.TopicPartition]; s.Leads {
			offsets[i].Offset = s.LogStart
		} else if group.IsInherited(o) {
			offsets[i].Err = api.Errorf(api.CodeLeaderNotAvailable,
				"the start offset of partition %d is unknown while its leader is unavailable: try again shortly", o.Partition)
		}
	}
}
