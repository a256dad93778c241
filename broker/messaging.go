package broker

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/commit"
	"github.com/flotilla-log/flotilla/broker/internal/mq/dispatch"
	"github.com/flotilla-log/flotilla/broker/internal/mq/durable"
	"github.com/flotilla-log/flotilla/broker/internal/mq/publish"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/mq/retention"
	"github.com/flotilla-log/flotilla/broker/internal/mq/topology"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/transactions"
)

// messaging holds the parts that implement package mq.
type messaging struct {
	topology   *topology.Topology
	publisher  *publish.Service
	dispatcher *dispatch.Dispatcher
	committer  *commit.Service
	retention  *retention.Reconciler
}

// DeadLetter implements mq.DeadLetters.
func (m *messaging) DeadLetter(ctx context.Context, from *mq.Queue, why mq.DeathReason, list []*mq.Message) error {
	if err := m.topology.EnsureJMSDeadLetters(ctx, from); err != nil {
		return err
	}
	return m.publisher.DeadLetter(ctx, from, why, list)
}

// withMessaging gives front ends the operations of package mq, without adding them to Broker's exported methods.
type withMessaging struct {
	*Broker
	mq.Topology
	mq.Publishing
	mq.Consuming
	mq.Committing
}

var _ interface {
	api.Broker
	mq.Topology
	mq.Publishing
	mq.Consuming
} = (*withMessaging)(nil)

func (b *Broker) withMessaging() api.Broker {
	return &withMessaging{b, b.messaging.topology, b.messaging.publisher, b.messaging.dispatcher, b.messaging.committer}
}

// homes reports changes of queues to the durable stores and their retention, and then to the dispatcher.
type homes struct {
	mq.Homes
	stores    *durable.Stores
	retention *retention.Reconciler
}

func (h *homes) QueueChanged(q *mq.Queue) {
	h.stores.QueueChanged(q)
	h.retention.QueueChanged(q)
	h.Homes.QueueChanged(q)
}

func (h *homes) QueueRemoved(q *mq.Queue) {
	h.stores.QueueRemoved(q)
	h.retention.QueueRemoved(q)
	h.Homes.QueueRemoved(q)
}

// openMessaging connects the parts before the replicas open. They call one another, so some links are set last.
func (b *Broker) openMessaging(context.Context) error {
	m, homes := &b.messaging, &homes{}
	m.topology = topology.New(b.route, topology.Config{CreateRegistry: b.createRegistry, Homes: homes,
		Topics: b.topics.AllowOffline(), TopicSettings: durable.TopicSettings(b.cfg.Memory.MaxMessageBytes)})
	stores := durable.New(durable.Config{Route: b.route, Directory: m.topology, DeadLetters: m})
	m.dispatcher = dispatch.New(dispatch.Config{Route: b.route, Directory: m.topology, DeadLetters: m,
		Open: stores.Open, MemoryLimit: b.plan().Limit})
	m.publisher = publish.New(publish.Config{Route: b.route, Directory: m.topology, Homes: m.dispatcher, Log: b.records,
		Admit: stores.Admit, Validate: b.validatePublished, Now: b.cfg.Seams.Now, MemoryLimit: b.plan().Limit})
	m.committer = commit.New(commit.Config{Route: b.route, Publisher: m.publisher, Log: b.records,
		Coordinators: transactions.Internal{Transactions: b.transactions}, CoordinatorOf: b.coordinators.Partition,
		Now: b.cfg.Seams.Now})
	homes.Homes, homes.stores = m.dispatcher, stores
	m.retention = &retention.Reconciler{Route: b.route, Directory: m.topology, AlterTopic: b.topics.AlterTopic}
	homes.retention = m.retention
	b.queues.SetPolicies(stores)
	b.closers = append(b.closers, m.dispatcher.Wait)
	return nil
}

// startMessaging starts the parts after the replicas, so that they close first. The lease ends last.
func (b *Broker) startMessaging(context.Context) error {
	m := &b.messaging
	m.publisher.Serve()
	m.dispatcher.Serve()
	m.committer.Serve()
	m.topology.Start()
	b.metrics.LookAtPools(m.topology.Pools)
	b.metrics.LookAtPools(m.dispatcher.Pools)
	b.runWhenReady("retention policies", m.retention.Run)
	b.closers = append(b.closers, m.topology.Close, m.dispatcher.Close, m.publisher.Close)
	if started := b.cfg.Seams.Topology; started != nil {
		started(m.topology, m.topology)
	}
	if started := b.cfg.Seams.Messaging; started != nil {
		started(b, b.withMessaging().(mq.Operations))
	}
	return nil
}

// flushMessaging stores the messages that clients have published without waiting for a confirm.
func (b *Broker) flushMessaging(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	b.messaging.publisher.Flush(ctx)
}

// checkQueueGrowth refuses partitions for a declared AMQP queue, whose consumers could never read it again.
func (b *Broker) checkQueueGrowth(ctx context.Context, t *metadata.Topic) error {
	if !b.node.Latest().TopicConfig(t, b.cfg.ID).Queue.Enabled {
		return nil
	}
	q, err := b.messaging.topology.QueueOfTopic(ctx, t.Name)
	if err == nil {
		_, err = b.messaging.topology.FindQueue(ctx, q.Name)
	}
	switch {
	case err == nil:
		return api.Errorf(api.CodeInvalidPartitions, "topic %q is an AMQP queue, which must have one partition", t.Name)
	case mq.RefusalOf(err) == mq.NotFound:
		return nil
	}
	return err
}

func (b *Broker) createRegistry(ctx context.Context) error {
	return b.topics.AllowOffline().CreateInternal(ctx, api.CreateTopicRequest{
		Name: mq.RegistryTopic, Partitions: 1, ReplicationFactor: b.admin.DefaultRF(b.cfg.OffsetsReplicationFactor),
	}, metadata.KindCoordinator)
}

func (b *Broker) newRegistry(h *replicas.Replica) *registry.Service {
	return registry.NewService(h, registry.Host{Reachable: b.answers,
		Confirm: func(ctx context.Context, term uint64) error {
			if r := h.Open(); r != nil {
				return b.route.Confirm(ctx, r, term)
			}
			return b.route.LeaderElsewhere(h.TP, api.NoBroker)
		}})
}
