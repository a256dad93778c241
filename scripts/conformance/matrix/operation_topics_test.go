package matrix

import (
	"context"
	"errors"

	"github.com/flotilla-log/flotilla/client"
)

// errNoTopic is the outcome of an operation on topics for a state that has none.
var errNoTopic = errors.New("the state has no topic")

// eachTopic runs an administrative step for each of the topics that belongs to a state, and checks its refusals.
func (tr *trial) eachTopic(step string, topics []client.TopicDescription,
	f func(context.Context, client.TopicDescription) error,
) {
	tr.each(step, func(ctx context.Context, st *state) error {
		var errs []error
		for _, topic := range topics {
			if st.owns(topic.Topic) {
				errs = append(errs, eventually(ctx, func(ctx context.Context) error { return f(ctx, topic) }))
			}
		}
		if len(errs) == 0 {
			return tr.checkRefusal(st, errNoTopic)
		}
		return tr.checkRefusal(st, errors.Join(errs...))
	})
}

func (tr *trial) deleteTopics(c *cluster, topics []client.TopicDescription) {
	tr.eachTopic("deleting", topics, func(ctx context.Context, topic client.TopicDescription) error {
		if err := c.admin.DeleteTopic(ctx, topic.Topic); !errors.Is(err, client.CodeUnknownTopicOrPartition) {
			return err
		}
		return nil // An earlier attempt has succeeded.
	})
	c.awaitMetadata()
}

func addPartitions(tr *trial) {
	e := tr.begin(*brokerBinary)
	admin := e.cluster.admin
	tr.eachTopic("adding", e.cluster.topics(false), func(ctx context.Context, before client.TopicDescription) error {
		total := len(before.Partitions) + 2
		now, err := admin.DescribeTopic(ctx, before.Topic)
		if err == nil && len(now.Partitions) < total {
			_, err = admin.CreatePartitions(ctx, before.Topic, int32(total))
		}
		return err
	})
	e.cluster.awaitMetadata()
	for _, st := range tr.states {
		if st.backlog != nil && exceptionFor(tr.operation, st).refusal == "" {
			st.backlog.order = anyOrder
		}
	}
	for range 3 { // Each round connects anew, so producers that do not hash keys reach the new partitions too.
		tr.refill(e)
	}
	tr.verify(e)
}

func recreate(tr *trial) {
	e := tr.begin(*brokerBinary)
	tr.deleteTopics(e.cluster, e.cluster.topics(false))
	for i, fresh := range selectedStates() {
		if exceptionFor(tr.operation, fresh).refusal == "" {
			tr.states[i] = fresh
		}
	}
	tr.create(e)
	tr.verify(e)
}
