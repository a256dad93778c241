package mqmodule

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

// noTag names the stream consumers that have no tag.
const noTag = "(no tag)"

// ReaderKinds are those that AMQP and JMS clients consume from.
func (*Module) ReaderKinds() []readers.Kind {
	return []readers.Kind{readers.Queue, readers.JMSSubscription, readers.Subscription, readers.StreamConsumer}
}

// Readers lists the queues of a topic with their consumers, and those who read it as a stream. The partitions have the
// other figures of queues.
func (m *Module) Readers(ctx context.Context, query module.ReaderQuery) (list readers.List, _ error) {
	if query.Brief {
		return m.ownQueue(ctx, query)
	}
	queues, err := m.topology.QueuesOfTopic(ctx, query.Topic.Name)
	if err != nil {
		return list, err
	}
	queues = slices.DeleteFunc(queues, func(q *mq.Queue) bool { return !query.Selects(readerOf(q).Name) })
	slices.SortFunc(queues, func(a, b *mq.Queue) int { return strings.Compare(a.Subscription, b.Subscription) })
	queues = queues[:min(len(queues), readers.ListMax)] // the partitions count the others
	for _, status := range m.dispatcher.Statuses(ctx, queues, mq.Owner{}, false) {
		if status.Down {
			return list, api.Errorf(api.CodeLeaderNotAvailable, "a leader of topic %q does not answer", query.Topic.Name)
		}
		r := readerOf(&status.Queue)
		r.Clients = int64(status.ConsumerCount)
		list.Readers = append(list.Readers, r)
	}
	m.addStreamConsumers(ctx, query, &list)
	return list, nil
}

// addStreamConsumers lists one reader for each consumer tag. Only a consumer's own broker knows its position.
func (m *Module) addStreamConsumers(ctx context.Context, query module.ReaderQuery, list *readers.List) {
	byTopic, err := m.streams.ListConsumers(ctx, query.Topic.Name)
	if err != nil {
		list.Unavailable = append(list.Unavailable,
			readers.Unavailable{Kinds: []readers.Kind{readers.StreamConsumer}, Err: m.host.Route.CallError(err, nil)})
	}
	clients := map[string]int64{}
	for _, c := range byTopic[query.Topic.Name] {
		if tag := cmp.Or(c.Tag, noTag); query.Selects(tag) {
			clients[tag]++
		}
	}
	tags := slices.Sorted(maps.Keys(clients))
	list.Omitted += int64(max(len(tags)-readers.ListMax, 0))
	for _, tag := range tags[:min(len(tags), readers.ListMax)] {
		r := readers.New(readers.StreamConsumer, tag)
		r.Durable, r.Clients = false, clients[tag]
		list.Readers = append(list.Readers, r)
	}
}

// ownQueue lists the queue that a topic stores. It leaves out subscriptions, which the metadata lists.
func (m *Module) ownQueue(ctx context.Context, query module.ReaderQuery) (list readers.List, _ error) {
	if !m.isQueue(query.Topic) || !query.Selects(query.Topic.Name) {
		return list, nil
	}
	q, err := m.queueOf(ctx, query.Topic)
	if q != nil {
		list.Readers = append(list.Readers, readerOf(q))
	}
	return list, err
}

// readerOf names the protocol only for a queue that was created through it.
func readerOf(q *mq.Queue) readers.Reader {
	r := readers.New(readers.Queue, q.Topic)
	switch {
	case q.Subscription != "":
		r = readers.New(readers.Subscription, q.Subscription)
	case strings.HasPrefix(q.Name.Name, mq.SubscriptionPrefix):
		return readers.New(readers.JMSSubscription, q.Topic)
	}
	if q.Origin != mq.OriginAdopted {
		r.Protocol = "amqp"
	}
	return r
}

// AlterReader gets only stream consumers and queues without workers, because the partitions change all other readers.
func (*Module) AlterReader(_ context.Context, c module.ReaderChange) error {
	if c.Reader.Kind == readers.StreamConsumer {
		return c.Refuse("it belongs to its client, which chooses its position with " + mq.StreamOffsetHeader +
			", and it ends with the connection")
	}
	return c.Refuse("its topic delivers only to subscriptions")
}

// DeadLetterTopics implements module.DeadLetterRouter. It returns the durable queues that are bound to a dead-letter
// exchange, directly or through other exchanges. If all dead letters have one routing key, only the bindings of a
// direct exchange with that key count.
func (m *Module) DeadLetterTopics(ctx context.Context) (map[string]bool, error) {
	if m.host.Route.Metadata.Latest().Topic(mq.RegistryTopic) == nil {
		return nil, nil
	}
	d, err := m.topology.DescribeTopology(ctx, mq.Scope{})
	if err != nil {
		return nil, err
	}
	return deadLetterTopics(&d), nil
}
