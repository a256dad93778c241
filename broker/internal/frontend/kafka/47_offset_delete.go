package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// OffsetDelete, version 0 (KIP-496), deletes offsets of a group. If the group has members, offsets of topics that one
// of them subscribes to are refused.

func (s *service) offsetDelete(ctx context.Context, _ *request, req *kmsg.OffsetDeleteRequest) reply {
	resp := req.ResponseKind().(*kmsg.OffsetDeleteResponse)
	if req.Group == "" {
		resp.ErrorCode = errInvalidGroupID
		return resp
	}
	names := make([]string, len(req.Topics))
	for i, t := range req.Topics {
		names[i] = t.Topic
	}
	topics := s.topicsNamed(names)
	var tps []api.TopicPartition
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			if p.Partition >= 0 && int(p.Partition) < len(topics[t.Topic].Partitions) {
				tps = append(tps, api.TopicPartition{Topic: t.Topic, Partition: p.Partition})
			}
		}
	}
	errs, err := s.broker.DeleteOffsets(ctx, req.Group, tps)
	if resp.ErrorCode = codeOf(err, group); err != nil {
		return resp
	}
	outcome := map[api.TopicPartition]error{}
	for i, tp := range tps {
		outcome[tp] = errs[i]
	}
	for _, t := range req.Topics {
		out := kmsg.NewOffsetDeleteResponseTopic()
		out.Topic = t.Topic
		missing := errUnknownTopicOrPartition
		if !s.may(api.OpRead, api.ResourceTopic, t.Topic) {
			missing = errTopicAuthorizationFailed
		}
		for _, p := range t.Partitions {
			rp := kmsg.NewOffsetDeleteResponseTopicPartition()
			rp.Partition, rp.ErrorCode = p.Partition, missing
			if err, known := outcome[api.TopicPartition{Topic: t.Topic, Partition: p.Partition}]; known {
				rp.ErrorCode = codeOf(err, group)
			}
			out.Partitions = append(out.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}
