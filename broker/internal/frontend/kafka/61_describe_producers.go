package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/offsetstopic"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// DescribeProducers, version 0 (KIP-664), lists the idempotent producers that this broker's replica of a partition
// remembers. The replica need not be the leader.

func (s *service) describeProducers(ctx context.Context, _ *request, req *kmsg.DescribeProducersRequest) reply {
	resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
	seen := map[api.TopicPartition]bool{}
	for _, t := range req.Topics {
		out := kmsg.NewDescribeProducersResponseTopic()
		out.Topic = t.Topic
		for _, p := range t.Partitions {
			if tp := (api.TopicPartition{Topic: t.Topic, Partition: p}); !seen[tp] { // see once
				seen[tp] = true
				out.Partitions = append(out.Partitions, s.producersOf(ctx, tp))
			}
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (s *service) producersOf(ctx context.Context, tp api.TopicPartition) kmsg.DescribeProducersResponseTopicPartition {
	out := kmsg.NewDescribeProducersResponseTopicPartition()
	out.Partition = tp.Partition
	list, err := s.broker.Producers(ctx, tp)
	if tp.Topic == offsetstopic.Name && !ops.IsRefusal(err) {
		return out // it has no producers, and tools that look for hanging transactions ask all listed topics
	}
	if err != nil {
		out.ErrorCode, out.ErrorMessage = codeOf(err, data), messageOf(err)
		return out
	}
	for _, p := range list {
		e := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
		e.ProducerID, e.ProducerEpoch, e.LastSequence, e.LastTimestamp = p.ID, int32(p.Epoch), p.LastSequence, p.LastTimestamp
		e.CoordinatorEpoch, e.CurrentTxnStartOffset = p.CoordinatorEpoch, int64(p.TransactionStart)
		out.ActiveProducers = append(out.ActiveProducers, e)
	}
	return out
}
