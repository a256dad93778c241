package groups

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/group"
	"github.com/flotilla-log/flotilla/proto/record"
)

const opLowest operation = "lowest-offsets" // of the request's partitions, among all groups of this broker

type lowestOffsets map[api.TopicPartition]record.Offset

func (l lowestOffsets) lower(tp api.TopicPartition, offset record.Offset) {
	if have, ok := l[tp]; !ok || offset < have {
		l[tp] = offset
	}
}

// LowestOffsets returns the lowest position of any consumer group, for those of the partitions that a group reads. A
// group that reads a topic is at 0 wherever it has not committed. The call fails unless all coordinators answer.
func (g *Groups) LowestOffsets(
	ctx context.Context, tps []api.TopicPartition,
) (map[api.TopicPartition]record.Offset, error) {
	req := adminRequest{Op: opLowest}
	for _, tp := range tps {
		req.Offsets = append(req.Offsets, api.OffsetCommit{TopicPartition: tp})
	}
	ask := func(ctx context.Context, leader raft.ServerAddress) (adminReply, error) {
		return methodAdmin.Call(ctx, g.route.Peers, leader, req)
	}
	replies, err := coordinators.AskAll(ctx, g.cfg.Coordinators, ask, func(r adminReply) []int32 { return r.Partitions })
	if err != nil {
		return nil, err
	}
	lowest := lowestOffsets{}
	for _, r := range replies {
		for _, o := range r.Description.Offsets {
			lowest.lower(o.TopicPartition, o.Offset)
		}
	}
	return lowest, nil
}

// lowestHere answers LowestOffsets with a description that has only offsets.
func (g *Groups) lowestHere(ctx context.Context, tps []api.TopicPartition) (out adminReply, _ error) {
	asked, lowest := map[string][]api.TopicPartition{}, lowestOffsets{}
	for _, tp := range tps {
		asked[tp.Topic] = append(asked[tp.Topic], tp)
	}
	for h, c := range g.cfg.Coordinators.All() {
		groups, err := c.Groups.List(ctx)
		if err != nil {
			return out, err
		}
		for _, s := range groups {
			if s.Type == group.Share { // its positions are in the partitions
				continue
			}
			d, err := c.Groups.Describe(ctx, s.Group)
			if err != nil {
				return out, err
			}
			lowest.add(d, asked)
		}
		out.Partitions = append(out.Partitions, h.TP.Partition)
	}
	for tp, offset := range lowest {
		commit := api.OffsetCommit{TopicPartition: tp, Offset: offset}
		out.Description.Offsets = append(out.Description.Offsets, api.GroupOffset{OffsetCommit: commit})
	}
	return out, nil
}

// add takes one group's positions into account. asked has the partitions of interest by topic.
func (l lowestOffsets) add(d api.GroupDescription, asked map[string][]api.TopicPartition) {
	topics, committed := map[string]bool{}, map[api.TopicPartition]record.Offset{}
	for _, o := range d.Offsets {
		topics[o.Topic] = true
		committed[o.TopicPartition] = max(o.Offset, 0)
	}
	for _, m := range d.Members {
		for _, topic := range m.Topics {
			topics[topic] = true
		}
		for _, tp := range m.Assigned {
			topics[tp.Topic] = true
		}
	}
	for topic := range topics {
		for _, tp := range asked[topic] {
			l.lower(tp, committed[tp])
		}
	}
}
