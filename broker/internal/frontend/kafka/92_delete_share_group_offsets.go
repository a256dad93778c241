package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// DeleteShareGroupOffsets, version 0 (KIP-932). The group must be without members. It begins anew in these topics.

func (s *service) deleteShareGroupOffsets(
	ctx context.Context, _ *request, req *kmsg.DeleteShareGroupOffsetsRequest,
) reply {
	resp := req.ResponseKind().(*kmsg.DeleteShareGroupOffsetsResponse)
	if err := s.emptyShareGroup(ctx, req.GroupID); err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(err, group), messageOf(err)
		return resp
	}
	names := make([]string, len(req.Topics))
	for i, t := range req.Topics {
		names[i] = t.Topic
	}
	topics := s.topicsNamed(names)
	for _, t := range req.Topics {
		out := kmsg.NewDeleteShareGroupOffsetsResponseTopic()
		err := s.broker.DropSubscription(ctx, api.QueueRef{Queue: t.Topic, Subscription: req.GroupID})
		out.Topic, out.TopicID = t.Topic, topics[t.Topic].ID
		out.ErrorCode, out.ErrorMessage = codeOf(err, group), messageOf(err)
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}
