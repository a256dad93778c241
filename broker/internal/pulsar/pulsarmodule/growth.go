package pulsarmodule

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// CheckGrowth refuses automatic growth for a non-partitioned topic, whose clients never look for more partitions.
func (m *Module) CheckGrowth(ctx context.Context, t *metadata.Topic, automatic bool) error {
	own, partitioned := m.topicKind(t)
	if !automatic || partitioned || len(t.Partitions) > 1 {
		return nil
	}
	stats, err := m.service.DescribePulsarTopic(ctx, api.TopicPartition{Topic: t.Name})
	if err == nil && (own || len(stats.Subscriptions)+len(stats.Producers) > 0) {
		return metadata.GrowthConflict(t.Name, "a non-partitioned Pulsar topic")
	}
	return err
}

// Inherits is true for a topic that was created through Pulsar.
func (m *Module) Inherits(t *metadata.Topic) bool {
	own, _ := m.topicKind(t)
	return own
}

func (m *Module) topicKind(t *metadata.Topic) (own, partitioned bool) {
	return admin.TopicKind(m.route.Metadata.Latest().Catalog.Of(catalog.Topic(t.Name)))
}

// FinishGrowth copies the durable subscriptions of partition 0.
func (m *Module) FinishGrowth(ctx context.Context, t *metadata.Topic) error {
	subs, err := m.cursors(ctx, t, 0)
	if err != nil || len(subs) == 0 {
		return err
	}
	if err := m.alterPending(ctx, t, pulsar.Create, subs); err != nil {
		return err
	}
	// One that was deleted meanwhile would hold back retention in the added partitions.
	left, err := m.cursors(ctx, t, 0)
	subs = without(subs, left)
	if err != nil || len(subs) == 0 {
		return err
	}
	return m.alterPending(ctx, t, pulsar.Delete, subs)
}

func (m *Module) cursors(ctx context.Context, t *metadata.Topic, partition int32) ([]pulsar.SubscriptionStats, error) {
	stats, err := m.service.DescribePulsarTopic(ctx, api.TopicPartition{Topic: t.Name, Partition: partition})
	if err == nil {
		err = m.route.CheckIdentity(t.Partitions[0].TP(), api.PartitionID(t.Partitions[0].Group))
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

func (m *Module) alterPending(
	ctx context.Context, t *metadata.Topic, action pulsar.Action, subs []pulsar.SubscriptionStats,
) error {
	g, ctx := panics.WithContext(ctx)
	g.SetLimit(16)
	for _, p := range t.Partitions[t.Inheritance.Pending:] {
		g.Go(func() error {
			have, err := m.cursors(ctx, t, p.Partition)
			if err != nil {
				return err
			}
			todo := subs
			if action == pulsar.Create { // an attempt after a timeout continues where the last one ended
				todo = without(subs, have)
			}
			for _, s := range todo {
				_, err := m.service.AlterPulsarSubscription(ctx, pulsar.AlterRequest{Action: action, Properties: s.Properties,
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
