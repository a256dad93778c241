package mqmodule

import (
	"context"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

// ReaderKinds are those that AMQP and JMS clients consume from.
func (*Module) ReaderKinds() []readers.Kind {
	return []readers.Kind{readers.Queue, readers.JMSSubscription}
}

// Readers lists the queue that a topic stores, with its consumers. The partitions have its other figures.
func (m *Module) Readers(ctx context.Context, query module.ReaderQuery) (list readers.List, _ error) {
	if !m.isQueue(query.Topic) || !query.Selects(query.Topic.Name) {
		return list, nil
	}
	q, err := m.queueOf(ctx, query.Topic)
	if q == nil {
		return list, err
	}
	r := readerOf(q)
	if !query.Brief {
		status := m.dispatcher.Statuses(ctx, []*mq.Queue{q}, mq.Owner{}, false)[0]
		if status.Down {
			return list, api.Errorf(api.CodeLeaderNotAvailable, "the leader of queue %q does not answer", q.Topic)
		}
		r.Clients = int64(status.ConsumerCount)
	}
	list.Readers = append(list.Readers, r)
	return list, nil
}

func readerOf(q *mq.Queue) readers.Reader {
	if strings.HasPrefix(q.Name.Name, mq.SubscriptionPrefix) {
		return readers.New(readers.JMSSubscription, q.Topic)
	}
	r := readers.New(readers.Queue, q.Topic)
	r.Protocol = "amqp"
	return r
}

// AlterReader is reached only for a queue that takes no workers, because the partitions list and change all others.
func (*Module) AlterReader(_ context.Context, c module.ReaderChange) error {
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

// deadLetterRoute is an exchange that gets dead letters. Unless keyed is set, they keep their own routing keys.
type deadLetterRoute struct {
	exchange mq.Name
	key      string
	keyed    bool
}

func deadLetterTopics(d *mq.Definitions) map[string]bool {
	bindings, direct := map[mq.Name][]mq.Binding{}, map[mq.Name]bool{}
	for _, b := range d.Bindings {
		source := mq.Name{VHost: b.VHost, Name: b.Source}
		bindings[source] = append(bindings[source], b)
	}
	for _, x := range d.Exchanges {
		direct[x.Name] = x.Type == "direct"
	}
	topics, seen := map[string]bool{}, map[deadLetterRoute]bool{}
	for todo := deadLetterRoutes(d.Queues); len(todo) > 0; todo = todo[1:] {
		r := todo[0]
		if seen[r] {
			continue
		}
		seen[r] = true
		if r.exchange.Name == "" && r.keyed {
			topics[mq.Name{VHost: r.exchange.VHost, Name: r.key}.Topic()] = true
		}
		for _, b := range bindings[r.exchange] {
			to := mq.Name{VHost: b.VHost, Name: b.Destination}
			switch {
			case r.keyed && direct[r.exchange] && b.Key != r.key:
			case b.ToExchange:
				todo = append(todo, deadLetterRoute{to, r.key, r.keyed})
			default:
				topics[to.Topic()] = true
			}
		}
	}
	return topics
}

func deadLetterRoutes(queues []mq.Queue) (routes []deadLetterRoute) {
	for i := range queues {
		s := &queues[i].Settings
		if s.DeadLetterExchange == nil {
			continue
		}
		r := deadLetterRoute{exchange: mq.Name{VHost: queues[i].Name.VHost, Name: *s.DeadLetterExchange}}
		if s.DeadLetterKey != nil {
			r.key, r.keyed = *s.DeadLetterKey, true
		}
		routes = append(routes, r)
	}
	return routes
}
