package publish

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// place chooses the record key and the partition of a message in each of its durable queues. Messages without a key go
// to one partition for each sender, which keeps their order.
func (s *Service) place(ctx context.Context, m *mq.Message, to []mq.Destination, sender uint64) error {
	key := m.RecordKey()
	for i := range to {
		d := &to[i]
		if d.Queue.Topic == "" {
			continue
		}
		d.Key = key
		t, err := s.cfg.Route.FindTopic(ctx, d.Queue.Topic)
		if err != nil && api.CodeOf(err) == api.CodeUnknownTopicOrPartition {
			continue // the outbox finds that the queue was deleted
		} else if err != nil {
			return err
		}
		if len(t.Partitions) == 1 && !d.Queue.Stream {
			continue
		}
		level, err := s.cfg.Route.Level(feature.TopicQueues, api.CodeLeaderNotAvailable)
		if err != nil {
			return err
		}
		if level < feature.TopicQueues { // older leaders append everything to partition 0
			continue
		}
		if key == "" && m.Exchange != "" { // in the default exchange, the routing key is only the queue's name
			d.Key = m.RoutingKey
		}
		partition := int32(sender % uint64(len(t.Partitions)))
		if d.Key != "" {
			partition = t.PartitionForKey([]byte(d.Key))
		}
		d.Queue = d.Queue.Part(partition)
	}
	return nil
}

// senderOf numbers the connections of a broker consecutively, so that they spread evenly over the partitions.
func senderOf(h *mq.Holder) uint64 {
	if h == nil {
		return 0
	}
	return h.Connection.Serial + uint64(h.Connection.Broker)
}
