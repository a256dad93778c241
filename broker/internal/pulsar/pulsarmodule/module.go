// Package pulsarmodule connects Pulsar's subscriptions to the broker.
package pulsarmodule

import (
	"context"
	"fmt"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/module/partitioncopy"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/coordination"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/dispatch"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
)

const (
	subscriptionKind = "Pulsar subscription"
	keySharedKind    = "Key_Shared subscription"
	// describesAtOnce bounds the concurrent calls that list subscriptions.
	describesAtOnce = 64
)

// Module implements module.Module.
type Module struct {
	delayedMax int
	route      *route.Router
	service    *dispatch.Service
	copier     module.Copier

	runWhenReady func(name string, loop func(context.Context))
}

// New returns the module. delayedMax, unless it is 0, replaces the number of scheduled messages that a subscription
// keeps in memory.
func New(delayedMax int) *Module { return &Module{delayedMax: delayedMax} }

// Open creates the service.
func (m *Module) Open(h *module.Host) {
	m.route, m.runWhenReady = h.Route, h.RunWhenReady
	m.service = dispatch.New(h.Route, h.Memory.Limit, m.delayedMax, dispatch.Clocks{Now: h.Now, Believed: h.Believed})
	m.service.Presence = h.Presence
	m.service.DrawOn(h.Memory.Total)
	m.service.Transactions = coordination.New(h.Route, h.Coordinators, h.Transactions)
	h.Transactions.ResolveCursorsWith(m.service.ResolveAcknowledgements)
	m.copier = partitioncopy.New(h.Route, m.service.Mirrored())
	h.Metrics.LookAtPulsar(m.service.TrackedBytes, m.service.PageWrites)
	h.Metrics.LookAtPulsarPolicies(m.service.ExpiredMessages, m.service.ExpiredSubscriptions)
	h.Metrics.LookAtPulsarTransactions(m.service.PendingRanges, m.service.PendingRatio, m.service.TransactionBytes,
		m.service.TransactionsInDoubt)
}

// Start begins to enforce the policies. A partition's dispatcher starts with its first request.
func (m *Module) Start() {
	m.runWhenReady("Pulsar policies", m.service.Enforce)
	m.runWhenReady("expected Pulsar topics", m.service.PruneExpected)
}

// Flush does nothing, because the module keeps nothing outside the leaders of partitions.
func (*Module) Flush(context.Context) {}

// Stop does nothing, because dispatchers end with the leadership of their partitions.
func (*Module) Stop() {}

// Close does nothing, because the service holds no resources of its own.
func (*Module) Close() {}

// Operations returns pulsar.Operations.
func (m *Module) Operations() any { return m.service }

// State is the cursors of each partition, which are in that partition's checkpoint.
func (*Module) State() module.State { return module.State{NewCompanion: dispatch.NewCompanion} }

// CheckCut accepts every cut, because a cursor is cut together with its records.
func (*Module) CheckCut(_, _ *metadata.State) error { return nil }

// AdaptCopy keeps the settings, because clients address a topic only by its name.
func (*Module) AdaptCopy(module.Copy) {}

// Copier copies the cursors, and the deduplication state of producers.
func (m *Module) Copier() module.Copier { return m.copier }

// Unmirrored lists the durable subscriptions, once for each partition.
func (m *Module) Unmirrored(ctx context.Context, topics []*metadata.Topic) (items []module.Item, _ error) {
	err := m.eachSubscription(ctx, topics, false, func(tp api.TopicPartition, sub pulsar.SubscriptionStats) {
		if sub.Durable {
			items = append(items, module.Item{Topic: tp.Topic, Kind: subscriptionKind, Name: sub.Name,
				Description: fmt.Sprintf("the %s %q of topic %q", subscriptionKind, sub.Name, tp.Topic)})
		}
	})
	return items, err
}

// CheckTenantDeletion accepts every deletion, because cursors are deleted with their topics.
func (*Module) CheckTenantDeletion(context.Context, tenancy.Key) error { return nil }

// eachSubscription visits the subscriptions of all partitions of the topics, one at a time.
func (m *Module) eachSubscription(
	ctx context.Context, topics []*metadata.Topic, polled bool, visit func(api.TopicPartition, pulsar.SubscriptionStats),
) error {
	describe := m.service.DescribePulsarTopic
	if polled {
		describe = m.service.DescribeIfUsed
	}
	var mu sync.Mutex // is held during visit
	g, ctx := panics.WithContext(ctx)
	g.SetLimit(describesAtOnce)
	for _, t := range topics {
		for _, p := range t.Partitions {
			g.Go(func() error {
				stats, err := describe(ctx, p.TP())
				mu.Lock()
				defer mu.Unlock()
				for _, sub := range stats.Subscriptions {
					visit(p.TP(), sub)
				}
				return err
			})
		}
	}
	return g.Wait()
}

// KeepsHistory is false, because a cursor holds back the deletion of records in its own partition.
func (*Module) KeepsHistory(*metadata.State, *metadata.Topic) bool { return false }

// Status describes the memory of the dispatchers.
func (m *Module) Status() module.Status { return module.Status{Pools: m.service.Pools()} }
