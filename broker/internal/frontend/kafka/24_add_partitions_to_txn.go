package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// AddPartitionsToTxn, versions 0 to 3. v2: PRODUCER_FENCED; v3: flexible. Versions 4 and 5 are for Kafka's brokers
// among themselves.

func (s *service) addPartitionsToTxn(ctx context.Context, r *request, req *kmsg.AddPartitionsToTxnRequest) reply {
	var tps []api.TopicPartition
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			tps = append(tps, api.TopicPartition{Topic: t.Topic, Partition: p})
		}
	}
	err := s.broker.AddPartitions(ctx, r.transaction(req.TransactionalID, req.ProducerID, req.ProducerEpoch), tps)
	code, culprit := orOlder(codeOf(err, transaction), req.Version, 2), partitionOf(err)
	resp := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	for _, t := range req.Topics {
		out := kmsg.NewAddPartitionsToTxnResponseTopic()
		out.Topic = t.Topic
		for _, p := range t.Partitions {
			part := kmsg.NewAddPartitionsToTxnResponseTopicPartition()
			part.Partition, part.ErrorCode = p, code
			if culprit != nil && *culprit != (api.TopicPartition{Topic: t.Topic, Partition: p}) {
				part.ErrorCode = errOperationNotAttempted
			}
			out.Partitions = append(out.Partitions, part)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

// transaction identifies the producer that sent a request.
func (r *request) transaction(transactionalID string, producerID int64, epoch int16) api.TransactionRef {
	return api.TransactionRef{TransactionalID: transactionalID, Producer: api.ProducerID{ID: producerID, Epoch: epoch},
		Connection: r.conn.number}
}
