package kafka

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// DescribeShareGroupOffsets, versions 0 to 1 (KIP-932). v1: lag (KIP-1226). Any broker answers.

func (s *service) describeShareGroupOffsets(
	ctx context.Context, _ *request, req *kmsg.DescribeShareGroupOffsetsRequest,
) reply {
	resp := req.ResponseKind().(*kmsg.DescribeShareGroupOffsetsResponse)
	resp.Groups = make([]kmsg.DescribeShareGroupOffsetsResponseGroup, len(req.Groups))
	count := map[string]int{}
	for i := range req.Groups {
		count[req.Groups[i].GroupID]++
	}
	each(len(req.Groups), func(i int) {
		g := &req.Groups[i]
		if err := errTwice(count[g.GroupID]); err != nil {
			resp.Groups[i] = kmsg.NewDescribeShareGroupOffsetsResponseGroup()
			resp.Groups[i].GroupID, resp.Groups[i].ErrorCode, resp.Groups[i].ErrorMessage = g.GroupID, codeOf(err, group),
				messageOf(err)
			return
		}
		resp.Groups[i] = s.describeSharePositions(ctx, g)
	})
	return resp
}

func (s *service) describeSharePositions(
	ctx context.Context, req *kmsg.DescribeShareGroupOffsetsRequestGroup,
) kmsg.DescribeShareGroupOffsetsResponseGroup {
	out := kmsg.NewDescribeShareGroupOffsetsResponseGroup()
	out.GroupID = req.GroupID
	var positions []api.SharePosition
	_, err := s.shareGroup(ctx, req.GroupID)
	if err == nil {
		positions, err = s.broker.SharePositions(ctx, req.GroupID)
	}
	if err != nil && api.CodeOf(err) != api.CodeUnknownGroup { // an unknown group has not begun anywhere
		out.ErrorCode, out.ErrorMessage = codeOf(err, group), messageOf(err)
		return out
	}
	if req.Topics != nil { // in the order of the request, also where the group has not begun
		positions = named(req.Topics, positions)
	} else {
		slices.SortFunc(positions, func(a, b api.SharePosition) int {
			return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
	}
	names := make([]string, len(positions))
	for i, p := range positions {
		names[i] = p.Topic
	}
	topics := s.topicsNamed(names)
	for _, p := range positions {
		if n := len(out.Topics); n == 0 || out.Topics[n-1].Topic != p.Topic {
			t := kmsg.NewDescribeShareGroupOffsetsResponseGroupTopic()
			t.Topic, t.TopicID = p.Topic, topics[p.Topic].ID
			out.Topics = append(out.Topics, t)
		}
		part := kmsg.NewDescribeShareGroupOffsetsResponseGroupTopicPartition()
		part.Partition, part.StartOffset, part.Lag = p.Partition, int64(p.Offset), p.Left
		if topics[p.Topic].Denied {
			part.StartOffset, part.Lag, part.ErrorCode = -1, -1, errTopicAuthorizationFailed
		}
		t := &out.Topics[len(out.Topics)-1]
		t.Partitions = append(t.Partitions, part)
	}
	return out
}

func named(
	topics []kmsg.DescribeShareGroupOffsetsRequestGroupTopic, list []api.SharePosition,
) (out []api.SharePosition) {
	known := make(map[api.TopicPartition]api.SharePosition, len(list))
	for _, p := range list {
		known[p.TopicPartition] = p
	}
	for _, t := range topics {
		for _, n := range t.Partitions {
			tp := api.TopicPartition{Topic: t.Topic, Partition: n}
			p, ok := known[tp]
			if !ok {
				p = api.SharePosition{TopicPartition: tp, Offset: -1, Left: -1}
			}
			out = append(out, p)
		}
	}
	return out
}
