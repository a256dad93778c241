package broker

import (
	"context"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/keys/keysmodule"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqmodule"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/mqttmodule"
	"github.com/flotilla-log/flotilla/broker/internal/offsetstopic/offsetsservice"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/pulsarmodule"
	"github.com/flotilla-log/flotilla/broker/internal/readers/readersmodule"
	"github.com/flotilla-log/flotilla/broker/internal/recovery/reconcile"
	"github.com/flotilla-log/flotilla/broker/internal/schemas/schemasmodule"
	"github.com/flotilla-log/flotilla/broker/internal/streams/streamsmodule"
	"github.com/flotilla-log/flotilla/broker/internal/tables/tablesmodule"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
)

// newModules lists the features with state. They open, start and flush in this order, and stop and close in reverse.
// It is a variable so that a test can add a module.
var newModules = func(b *Broker) []module.Module {
	seams := &b.cfg.Seams
	messaging := mqmodule.New(b.callMessagingSeams)
	registry := schemasmodule.New()
	return []module.Module{
		keysmodule.New(),
		registry,
		messaging,
		mqttmodule.New(messaging),
		pulsarmodule.New(seams.PulsarDelayedMax),
		streamsmodule.New(seams.StreamInterval, seams.StreamHotRecords),
		tablesmodule.New(func() tablesmodule.Config { return b.tablesConfig(registry.Registry()) }),
		readersmodule.New(),
	}
}

// openModules runs before the replicas open, because they may hold the state of modules.
func (b *Broker) openModules(context.Context) error {
	b.presence = b.openPresence()
	b.moduleHost = &module.Host{
		Route: b.route, Topics: b.topics, Records: b.records, Queues: b.queues, Transactions: b.transactions,
		Coordinators: b.coordinators, Validator: b.modules.Validator, Metrics: b.metrics,
		Groups: b.groups, Modules: b.modules, Version: b.cfg.Version,
		Memory: b.plan(), MaxMessageBytes: b.cfg.Memory.MaxMessageBytes, MaxBatchBytes: b.maxBatchBytes,
		SuperUsers: b.cfg.SuperUsers, StateReplicas: b.internalReplicationFactor,
		Now: b.cfg.Seams.Now, Believed: b.believedNow, Reachable: b.answers, RunWhenReady: b.runWhenReady,
		AllowsWill: b.allowsWill, RoutesWill: b.routesWill, Guarded: b.guarded, AlterGroup: b.AlterGroup,
		Authority: b.authority, Presence: b.leaseEvidence(), Reach: b.holderEvidence,
		PushPaused: func(s *metadata.State, name, topic string) string { return b.admin.PushPaused(s, name, topic) },
	}
	b.modules.Open(b.moduleHost)
	b.closers = append(b.closers, b.modules.Close)
	return nil
}

// startModules runs after the replicas open, so that the modules stop while their replicas still work.
func (b *Broker) startModules(context.Context) error {
	b.moduleOperations = ops.With(b.modules.Start(), b.groups.StreamsOperations())
	b.moduleOperations = ops.With(b.moduleOperations,
		&offsetsservice.Service{Route: b.route, Coordinators: b.coordinators, Metadata: b.Metadata})
	b.moduleOperations = ops.With(b.moduleOperations, b.startClients())
	b.closers = append(b.closers, b.modules.Stop)
	b.reconciler = reconcile.New(b.moduleHost)
	b.bindReleased()
	b.metrics.LookAtPools(func() []pool.Usage { return b.modules.Status().Pools })
	return nil
}

// moduleOperations lets ops.Invoke find the operations of modules. Its name keeps the embedded field unexported.
type moduleOperations = ops.Implementations

// operationsOf returns the operations of the module that implements T. It panics if the list has no such module.
func operationsOf[T any](b *Broker) T {
	found, ok := ops.Find[T](b)
	if !ok {
		panic(fmt.Sprintf("broker: no module implements %T", new(T)))
	}
	return found
}

// checkOffsetsReset implements groups.Config.CheckReset.
func (b *Broker) checkOffsetsReset(ctx context.Context, group string, topics []string) error {
	return operationsOf[*readersmodule.Service](b).CheckOffsetsReset(ctx, group, topics)
}

// checkBatch returns the validation of one batch for a topic, or nil.
func (b *Broker) checkBatch(topic string) partition.Check {
	return b.modules.Validator.CheckBatch(b.node.Latest().Topic(topic))
}
