// Package mqmodule connects messaging, the back end of AMQP, STOMP and JMS, to the broker.
//
//	module.go      the parts, and the order in which they start and stop
//	state.go       what backups, mirrors, tenants and partition growth need to know of queues
//	readers.go     the consumers of queues, and the queues that get dead letters
//	trace.go       who holds a message, and where its dead letter goes
//	streams.go     what goes to package stream instead of the dispatcher
//	users.go       users with their tags and permissions
//	passwords.go   the credentials of those users
//	operations.go  the operations for front ends
package mqmodule

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/commit"
	"github.com/flotilla-log/flotilla/broker/internal/mq/dispatch"
	"github.com/flotilla-log/flotilla/broker/internal/mq/durable"
	"github.com/flotilla-log/flotilla/broker/internal/mq/publish"
	"github.com/flotilla-log/flotilla/broker/internal/mq/retention"
	"github.com/flotilla-log/flotilla/broker/internal/mq/stream"
	"github.com/flotilla-log/flotilla/broker/internal/mq/topology"
	"github.com/flotilla-log/flotilla/broker/queues"
	"github.com/flotilla-log/flotilla/broker/transactions"
)

// flushTimeout bounds Flush.
const flushTimeout = 2 * time.Second

// Module implements module.Module.
type Module struct {
	started func(mq.Operations, mq.Directory)

	host       *module.Host
	topology   *topology.Topology
	publisher  *publish.Service
	dispatcher *dispatch.Dispatcher
	committer  *commit.Service
	retention  *retention.Reconciler
	streams    *stream.Service
}

// New returns the module. Start ends with a call of started, which is for tests.
func New(started func(mq.Operations, mq.Directory)) *Module { return &Module{started: started} }

// Open connects the parts. They call one another, so some links are set last.
func (m *Module) Open(h *module.Host) {
	m.host = h
	homes := &homes{}
	m.topology = topology.New(h.Route, topology.Config{Homes: homes, MemoryLimit: h.Memory.Limit, Total: h.Memory.Total,
		CreateRegistry: func(ctx context.Context) error { return h.CreateStateTopic(ctx, mq.RegistryTopic) },
		Topics:         h.Topics, TopicSettings: durable.TopicSettings(h.MaxMessageBytes),
		Subscriptions: subscriptions{h.Queues, h}, Presence: h.Presence, Reach: h.Reach, MissedTTL: homes.missedTTL})
	stores := durable.New(durable.Config{Route: h.Route, Directory: m.topology, DeadLetters: m,
		Recover: m.topology.RecoverScheduler, Current: m.topology.IsCurrent})
	m.dispatcher = dispatch.New(dispatch.Config{Route: h.Route, Directory: withoutStreams{m.topology}, DeadLetters: m,
		Open: stores.Open, MemoryLimit: h.Memory.Limit, Total: h.Memory.Total})
	m.publisher = publish.New(publish.Config{Route: h.Route, Directory: m.topology, Homes: m.dispatcher, Log: h.Records,
		Admit: stores.Admit, Validate: m.validate, AlterTopic: h.Topics.AlterTopic, Gone: m.topology.Gone,
		Now: h.Now, MemoryLimit: h.Memory.Limit, Scheduler: m.topology.Scheduler, Authority: h.Authority})
	m.committer = commit.New(commit.Config{Route: h.Route, Publisher: m.publisher, Log: h.Records,
		Coordinators: transactions.Internal{Transactions: h.Transactions}, CoordinatorOf: h.Coordinators.Partition,
		Now: h.Now})
	m.retention = &retention.Reconciler{Route: h.Route, Directory: m.topology, AlterTopic: h.Topics.AlterTopic}
	m.streams = stream.New(stream.Config{Route: h.Route, Log: h.Records, Accounts: m.topology, Reachable: h.Reachable,
		MemoryLimit: h.Memory.Limit, Total: h.Memory.Total})
	homes.Homes, homes.stores, homes.retention, homes.streams = m.dispatcher, stores, m.retention, m.streams
	h.Queues.SetPolicies(queues.CopiedPolicies(stores))
}

// Start begins to answer other brokers and to follow the registry.
func (m *Module) Start() {
	m.publisher.Serve()
	m.dispatcher.Serve()
	m.committer.Serve()
	m.streams.Serve()
	m.serveTraces()
	m.topology.Start()
	m.host.RunWhenReady("stream consumers", m.streams.Watch)
	m.host.RunWhenReady("retention policies", m.retention.Run)
	m.started(m.operations(), m.topology)
}

// Flush stores the messages that clients have published without waiting for a confirm.
func (m *Module) Flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	m.publisher.Flush(ctx)
}

// Stop closes the parts while the replicas are open. The topology goes last, because it holds the broker's lease.
func (m *Module) Stop() {
	m.publisher.Close()
	m.dispatcher.Close()
	m.streams.Close()
	m.topology.Close()
}

// Close waits for the dispatcher's goroutines.
func (m *Module) Close() { m.dispatcher.Wait() }

// Status describes the memory of the registry, of volatile queues, of consumers and of publishers.
func (m *Module) Status() module.Status {
	pools := slices.Concat(m.topology.Pools(), m.dispatcher.Pools(), m.streams.Pools(), m.publisher.Pools())
	return module.Status{Pools: pools}
}

// DeadLetter implements mq.DeadLetters.
func (m *Module) DeadLetter(
	ctx context.Context, from *mq.Queue, why mq.DeathReason, list []*mq.Message, move moves.Move,
) error {
	if err := m.topology.EnsureJMSDeadLetters(ctx, from); err != nil {
		return err
	}
	return m.publisher.DeadLetter(ctx, from, why, list, move)
}

// validate checks a message that an exchange has routed to a durable queue.
func (m *Module) validate(ctx context.Context, to mq.Destination, message *mq.Message) error {
	t := m.host.Route.Metadata.Latest().Topic(to.Queue.Topic)
	if !m.host.Validator.Validates(t) {
		return nil
	}
	stored := api.Message{Value: message.Body, Headers: message.RecordHeaders()}
	if to.Key != "" {
		stored.Key = []byte(to.Key)
	}
	if stored.Value == nil {
		stored.Value = []byte{} // an empty body is no tombstone
	}
	return m.host.Validator.CheckMessages(ctx, t, []api.Message{stored})[0]
}

// homes reports changes of queues to the durable stores and their retention, and then to the dispatcher.
type homes struct {
	mq.Homes
	stores    *durable.Stores
	retention *retention.Reconciler
	streams   *stream.Service
}

func (h *homes) QueueChanged(q *mq.Queue) {
	h.retention.QueueChanged(q)
	if q.Stream {
		return
	}
	h.stores.QueueChanged(q)
	h.Homes.QueueChanged(q)
}

func (h *homes) missedTTL(q *mq.Queue, longest time.Duration) { h.stores.MissedTTL(q, longest) }

func (h *homes) QueueRemoved(q *mq.Queue) {
	h.stores.QueueRemoved(q)
	h.retention.QueueRemoved(q)
	h.Homes.QueueRemoved(q)
}
