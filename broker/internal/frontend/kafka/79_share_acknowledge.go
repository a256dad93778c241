package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ShareAcknowledge, versions 1 to 2 (KIP-932). Version 0 was never released. v2: renewed locks (KIP-1222).

func (s *service) shareAcknowledge(_ context.Context, r *request, req *kmsg.ShareAcknowledgeRequest) reply {
	resp := req.ResponseKind().(*kmsg.ShareAcknowledgeResponse)
	session, code := s.shareSession(r, req.GroupID, req.MemberID, req.ShareSessionEpoch)
	if resp.ErrorCode = code; code != errNone {
		return resp
	}
	a := s.newShareAnswer(r, session)
	resp.AcquisitionLockTimeoutMillis = int32(session.lock.Milliseconds())
	for i := range req.Topics {
		req.Topics[i].Partitions = slices.DeleteFunc(req.Topics[i].Partitions,
			func(p kmsg.ShareAcknowledgeRequestTopicPartition) bool { return len(p.AcknowledgementBatches) == 0 })
		for _, p := range req.Topics[i].Partitions {
			acks := make([]shareAck, len(p.AcknowledgementBatches))
			for k, b := range p.AcknowledgementBatches {
				acks[k] = shareAck{b.FirstOffset, b.LastOffset, b.AcknowledgeTypes}
			}
			a.say(sharePart{req.Topics[i].TopicID, p.Partition}, acks)
		}
	}
	a.acknowledge(req.IsRenewAck)
	for i := range req.Topics {
		t := kmsg.NewShareAcknowledgeResponseTopic()
		t.TopicID = req.Topics[i].TopicID
		for _, p := range req.Topics[i].Partitions {
			done, part := a.of(sharePart{t.TopicID, p.Partition}), kmsg.NewShareAcknowledgeResponseTopicPartition()
			part.Partition, part.ErrorCode, part.ErrorMessage = p.Partition, done.AcknowledgeErrorCode,
				done.AcknowledgeErrorMessage
			part.CurrentLeader.LeaderID, part.CurrentLeader.LeaderEpoch = done.CurrentLeader.LeaderID,
				done.CurrentLeader.LeaderEpoch
			t.Partitions = append(t.Partitions, part)
		}
		if len(t.Partitions) > 0 {
			resp.Topics = append(resp.Topics, t)
		}
	}
	if req.ShareSessionEpoch == shareEpochEnd {
		a.end()
	}
	for _, b := range a.hints.brokers {
		e := kmsg.NewShareAcknowledgeResponseNodeEndpoint()
		e.NodeID, e.Host, e.Port, e.Rack = b.id, b.host, b.port, b.rack
		resp.NodeEndpoints = append(resp.NodeEndpoints, e)
	}
	return resp
}
