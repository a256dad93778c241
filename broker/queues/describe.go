package queues

import (
	"context"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// DescribeQueue implements api.Queues.
func (q *Queues) DescribeQueue(ctx context.Context, name string) (api.QueueDescription, error) {
	if d, ok := q.describeSubscriptionQueue(q.route.Metadata.Latest(), name); ok {
		return d, nil
	}
	t, err := q.findQueue(ctx, api.QueueRef{Queue: name})
	if err != nil {
		if d, ok := q.describeSubscriptionQueue(q.route.Metadata.Latest(), name); ok { // findQueue has synchronised
			return d, nil
		}
		return api.QueueDescription{}, err
	}
	return q.describe(q.route.Metadata.Latest(), t), nil
}

// ListQueues implements api.Queues.
func (q *Queues) ListQueues(context.Context) ([]api.QueueDescription, error) {
	s := q.route.Metadata.Latest()
	var out []api.QueueDescription
	for _, t := range s.SortedTopics() {
		if t.Kind != metadata.KindData || t.Internal {
			continue
		}
		c := s.TopicConfig(t, q.route.ID)
		if c.Queue.Enabled {
			out = append(out, q.describe(s, t))
		}
		for sub := range s.SubscriptionQueues(t) {
			out = append(out, q.describeAsQueue(s, sub, &c))
		}
	}
	slices.SortFunc(out, func(a, b api.QueueDescription) int { return strings.Compare(a.Name, b.Name) })
	return out, nil
}

func (q *Queues) describe(s *metadata.State, t *metadata.Topic) api.QueueDescription {
	c := s.TopicConfig(t, q.route.ID)
	return api.QueueDescription{
		Name: t.Name, Lock: c.Queue.Lock, Delay: c.Queue.Delay, Order: c.Queue.Order, Deliveries: c.Queue.Deliveries,
		DeadLetter: c.Queue.DeadLetter, Retention: c.RetentionAge,
		Notes: metadata.Notes(t.Settings), MaxBatchBytes: c.MaxMessageBytes,
	}
}
