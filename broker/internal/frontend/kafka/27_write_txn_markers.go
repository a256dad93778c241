package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// WriteTxnMarkers, versions 1 and 2. v1: flexible; v2: the version of the transaction (KIP-1228), which a partition
// here does not need to know. Kafka's admin client ends hanging transactions with it.

func (s *service) writeTxnMarkers(ctx context.Context, _ *request, req *kmsg.WriteTxnMarkersRequest) reply {
	resp := req.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	resp.Markers = make([]kmsg.WriteTxnMarkersResponseMarker, len(req.Markers))
	for i, m := range req.Markers {
		marker := api.TransactionMarker{Producer: api.ProducerID{ID: m.ProducerID, Epoch: m.ProducerEpoch},
			Commit: m.Committed, CoordinatorEpoch: m.CoordinatorEpoch}
		resp.Markers[i] = kmsg.NewWriteTxnMarkersResponseMarker()
		resp.Markers[i].ProducerID = m.ProducerID
		for _, t := range m.Topics {
			out := kmsg.NewWriteTxnMarkersResponseMarkerTopic()
			out.Topic, out.Partitions = t.Topic, make([]kmsg.WriteTxnMarkersResponseMarkerTopicPartition, len(t.Partitions))
			each(len(t.Partitions), func(j int) {
				err := s.broker.WriteMarker(ctx, api.TopicPartition{Topic: t.Topic, Partition: t.Partitions[j]}, marker)
				out.Partitions[j] = kmsg.NewWriteTxnMarkersResponseMarkerTopicPartition()
				out.Partitions[j].Partition, out.Partitions[j].ErrorCode = t.Partitions[j], codeOf(err, data)
			})
			resp.Markers[i].Topics = append(resp.Markers[i].Topics, out)
		}
	}
	return resp
}
