package growth

import (
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Check refuses growth for the reasons that the metadata does not show: those of the routing registry and of the
// topic's partitions. It works on any broker.
func (e *Engine) Check(ctx context.Context, t *metadata.Topic) error {
	if err := e.cfg.CheckQueue(ctx, t); err != nil {
		if api.CodeOf(err) == api.CodeInvalidPartitions {
			return metadata.GrowthConflict(t.Name, "an AMQP queue")
		}
		return err
	}
	names, err := e.cfg.Queues.ListSubscribers(ctx, t.Name)
	if err != nil {
		return err
	}
	s := e.route.Metadata.Latest()
	for _, name := range names {
		if err := t.CheckGrowthWith(name, s.Group(name)); err != nil {
			return err
		}
	}
	return e.checkPulsar(ctx, s, t)
}

func (e *Engine) checkPulsar(ctx context.Context, s *metadata.State, t *metadata.Topic) error {
	first, err := e.cfg.Pulsar.DescribePulsarTopic(ctx, api.TopicPartition{Topic: t.Name})
	if err != nil {
		return err
	}
	// The clients of a non-partitioned topic never look for more partitions.
	own, partitioned := admin.TopicKind(s.Catalog.Of(catalog.Topic(t.Name)))
	if len(t.Partitions) == 1 && !partitioned && (own || len(first.Subscriptions)+len(first.Producers) > 0) {
		return metadata.GrowthConflict(t.Name, "a non-partitioned Pulsar topic")
	}
	for _, sub := range first.Subscriptions {
		if sub.Type == pulsar.KeyShared {
			return metadata.GrowthConflict(t.Name, fmt.Sprintf("the Key_Shared subscription %q", sub.Name))
		}
	}
	return nil
}

// finish gives the pending partitions their subscriptions. They stay pending after a crash, and a repetition moves no
// subscription.
func (e *Engine) finish(ctx context.Context, t *metadata.Topic) error {
	if err := e.cfg.Queues.InheritSubscriptions(ctx, t); err != nil {
		return err
	}
	if err := e.inheritCursors(ctx, t); err != nil {
		return err
	}
	_, err := e.route.Metadata.Propose(ctx, &metadata.FinishGrowth{TopicID: t.ID, Partitions: int32(len(t.Partitions))})
	return err
}

// inheritCursors copies the durable Pulsar subscriptions of partition 0.
func (e *Engine) inheritCursors(ctx context.Context, t *metadata.Topic) error {
	subs, err := e.cursors(ctx, t, 0)
	if err != nil || len(subs) == 0 {
		return err
	}
	if err := e.alterPending(ctx, t, pulsar.Create, subs); err != nil {
		return err
	}
	// One that was deleted meanwhile would hold back retention in the added partitions.
	left, err := e.cursors(ctx, t, 0)
	if subs = without(subs, left); err != nil || len(subs) == 0 {
		return err
	}
	return e.alterPending(ctx, t, pulsar.Delete, subs)
}

func (e *Engine) cursors(ctx context.Context, t *metadata.Topic, partition int32) ([]pulsar.SubscriptionStats, error) {
	stats, err := e.cfg.Pulsar.DescribePulsarTopic(ctx, api.TopicPartition{Topic: t.Name, Partition: partition})
	if err == nil {
		err = e.route.CheckIdentity(t.Partitions[0].TP(), api.PartitionID(t.Partitions[0].Group))
	}
	return slices.DeleteFunc(stats.Subscriptions, func(s pulsar.SubscriptionStats) bool { return !s.Durable }), err
}

func without(all, some []pulsar.SubscriptionStats) []pulsar.SubscriptionStats {
	drop := map[string]bool{}
	for _, s := range some {
		drop[s.Name] = true
	}
	return slices.DeleteFunc(slices.Clone(all), func(s pulsar.SubscriptionStats) bool { return drop[s.Name] })
}

func (e *Engine) alterPending(
	ctx context.Context, t *metadata.Topic, action pulsar.Action, subs []pulsar.SubscriptionStats,
) error {
	g, ctx := panics.WithContext(ctx)
	g.SetLimit(16)
	for _, p := range t.Partitions[t.Inheritance.Pending:] {
		g.Go(func() error {
			have, err := e.cursors(ctx, t, p.Partition)
			if err != nil {
				return err
			}
			todo := subs
			if action == pulsar.Create { // an attempt after a timeout continues where the last one ended
				todo = without(subs, have)
			}
			for _, s := range todo {
				_, err := e.cfg.Pulsar.AlterPulsarSubscription(ctx, pulsar.AlterRequest{Action: action, Properties: s.Properties,
					Ref: pulsar.Ref{TopicPartition: p.TP(), Subscription: s.Name}, To: pulsar.Position{Entry: pulsar.Earliest}})
				if err != nil && api.CodeOf(err) != pulsar.CodeExists && api.CodeOf(err) != pulsar.CodeNotFound {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}
