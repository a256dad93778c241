package broker

import (
	"context"
	"fmt"
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/mirror/links"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// uncopiedState has an entry for each kind of state that mirrors do not copy.
func (b *Broker) uncopiedState() []links.Inventory {
	return []links.Inventory{b.uncopiedCursors, b.uncopiedMQTT, b.uncopiedQueues, uncopiedShards, b.uncopiedObjects}
}

func (b *Broker) uncopiedCursors(ctx context.Context, topics []*metadata.Topic) (items []string, _ error) {
	var mu sync.Mutex // guards items
	g, ctx := panics.WithContext(ctx)
	g.SetLimit(64)
	for _, t := range topics {
		for _, p := range t.Partitions {
			g.Go(func() error {
				stats, err := b.pulsarAPI.DescribePulsarTopic(ctx, p.TP())
				mu.Lock()
				defer mu.Unlock()
				for _, sub := range stats.Subscriptions {
					if sub.Durable {
						items = append(items, fmt.Sprintf("the Pulsar subscription %q of topic %q", sub.Name, t.Name))
					}
				}
				return err
			})
		}
	}
	err := g.Wait()
	return items, err
}

func (b *Broker) uncopiedMQTT(ctx context.Context, topics []*metadata.Topic) (items []string, _ error) {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.Name
	}
	stored, err := b.mqtt.StateIn(ctx, names)
	if stored.Sessions > 0 {
		items = append(items, fmt.Sprintf("MQTT sessions (%d, such as %q)", stored.Sessions, stored.FirstClientID))
	}
	if stored.Retained > 0 {
		items = append(items,
			fmt.Sprintf("retained MQTT messages (%d, such as %.256q)", stored.Retained, stored.FirstRetainedTopic))
	}
	return items, err
}

func (b *Broker) uncopiedQueues(ctx context.Context, topics []*metadata.Topic) (items []string, _ error) {
	for _, t := range topics {
		q, err := b.messaging.topology.QueueOfTopic(ctx, t.Name)
		if err == nil {
			items = append(items, fmt.Sprintf("the definition and bindings of the AMQP or JMS queue %q", q.Topic))
		} else if mq.RefusalOf(err) != mq.NotFound {
			return nil, err
		}
	}
	return items, nil
}

func uncopiedShards(_ context.Context, topics []*metadata.Topic) (items []string, _ error) {
	for _, t := range topics {
		if t.Shards != nil {
			items = append(items, fmt.Sprintf("the shards and sequence numbers of the Kinesis stream %q", t.Name))
		}
	}
	return items, nil
}

// uncopiedObjects covers every kind in the catalog, such as the attributes of SQS queues and the policies of Pulsar.
func (b *Broker) uncopiedObjects(_ context.Context, topics []*metadata.Topic) (items []string, _ error) {
	objects := b.node.Latest().Catalog
	for _, t := range topics {
		for _, o := range objects.Of(catalog.Topic(t.Name)) {
			if string(o.Value) != "{}" {
				items = append(items, fmt.Sprintf("the %s attributes of topic %q", o.Kind, t.Name))
			}
		}
	}
	return items, nil
}
