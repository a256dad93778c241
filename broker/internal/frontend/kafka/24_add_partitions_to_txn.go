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
	code, culprit := orOlder(codeOf(err, transaction), kmsg.AddPartitionsToTxn, req.Version), partitionOf(err)
	// Each partition has its own error if the request has failed because of one partition or topic.
	separate := culprit != nil || code == errTopicAuthorizationFailed
	var topics map[string]api.TopicMetadata
	if separate {
		names := make([]string, len(req.Topics))
		for i, t := range req.Topics {
			names[i] = t.Topic
		}
		topics = s.topicsNamed(once(names))
	}
	resp := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	for _, t := range req.Topics {
		out := kmsg.NewAddPartitionsToTxnResponseTopic()
		out.Topic = t.Topic
		writable := !separate || s.may(api.OpWrite, api.ResourceTopic, t.Topic)
		for _, p := range t.Partitions {
			part := kmsg.NewAddPartitionsToTxnResponseTopicPartition()
			part.Partition, part.ErrorCode = p, code
			isCulprit := culprit != nil && *culprit == api.TopicPartition{Topic: t.Topic, Partition: p}
			if separate && !isCulprit {
				part.ErrorCode = notAdded(topics[t.Topic], p, writable)
			}
			out.Partitions = append(out.Partitions, part)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

// notAdded returns the error of a partition in a request that has failed because of another one.
func notAdded(t api.TopicMetadata, partition int32, writable bool) int16 {
	switch {
	case t.Denied, !writable:
		return errTopicAuthorizationFailed
	case partition < 0 || int(partition) >= len(t.Partitions):
		return errUnknownTopicOrPartition
	}
	return errOperationNotAttempted
}

// transaction identifies the producer that sent a request.
func (r *request) transaction(transactionalID string, producerID int64, epoch int16) api.TransactionRef {
	return api.TransactionRef{TransactionalID: transactionalID, Producer: api.ProducerID{ID: producerID, Epoch: epoch},
		Connection: r.conn.number}
}
