package topology

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// QueuesOfTopic returns the queues that deliver a topic's messages: its own, and those of its subscriptions. It leaves
// out streams, and adopts nothing.
func (t *Topology) QueuesOfTopic(ctx context.Context, topic string) ([]*mq.Queue, error) {
	if t.registry.Exists() {
		if err := t.current(ctx, topic); err != nil {
			return nil, err
		}
	}
	queues := t.selectQueues(func(q queue) bool { return q.Topic == topic && !q.Stream })
	return slices.DeleteFunc(queues, t.topicMissing), nil
}

// ConnectionHere describes a connection of this broker. It returns the zero value if that has closed.
func (t *Topology) ConnectionHere(owner mq.Owner) mq.ConnectionInfo {
	c := t.connectionOf(owner)
	if c == nil || c.Describe == nil {
		return mq.ConnectionInfo{}
	}
	return c.Describe()
}

func (t *Topology) connectionOf(owner mq.Owner) *connection {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.connections[owner]
}
