// Package streamsmodule connects Kinesis streams and their shards to the broker.
package streamsmodule

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/streams/reshard"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Module implements module.Module.
type Module struct {
	interval   time.Duration
	hotRecords int

	host   *module.Host
	engine *reshard.Engine
}

// New returns the module. Its arguments are those of reshard.Config, and may be 0.
func New(interval time.Duration, hotRecords int) *Module {
	return &Module{interval: interval, hotRecords: hotRecords}
}

// Open only keeps the host. The engine answers other brokers at once, and needs the replicas for that.
func (m *Module) Open(h *module.Host) { m.host = h }

// Start creates the engine, which reshards streams while this broker is the controller.
func (m *Module) Start() {
	h := m.host
	m.engine = reshard.New(h.Route, reshard.Config{Place: h.Topics.PlaceShards, MaxBatchBytes: h.MaxBatchBytes,
		Now: h.Believed, Interval: m.interval, HotRecords: m.hotRecords})
	h.RunWhenReady("resharding", m.engine.Run)
}

// Flush does nothing, because clients wait for each put.
func (*Module) Flush(context.Context) {}

// Stop does nothing, because the broker ends the engine's loop.
func (*Module) Stop() {}

// Close does nothing, because the engine holds no resources.
func (*Module) Close() {}

// Operations returns shard.Operations.
func (m *Module) Operations() any { return m.engine }

// State is empty. The table of shards is in the metadata, and each partition keeps its own shard epoch.
func (*Module) State() module.State { return module.State{} }

// CheckCut refuses a cut during which a table changed. The table could close a shard whose last records are not in
// the cut.
func (*Module) CheckCut(before, after *metadata.State) error {
	if after.ReshardedSince(before) {
		return errors.New("a stream was resharded during the cut")
	}
	return nil
}

// AdaptCopy keeps the settings, because clients address a stream only by its name.
func (*Module) AdaptCopy(module.Copy) {}

// Copier copies the tables of shards.
func (m *Module) Copier() module.Copier { return reshard.Copier{Route: m.host.Route} }

// Unmirrored lists the tables of shards, without which the mirror of a stream is a plain topic.
func (*Module) Unmirrored(_ context.Context, topics []*metadata.Topic) (items []module.Item, _ error) {
	for _, t := range topics {
		if t.Shards != nil {
			items = append(items, module.Item{Topic: t.Name, Kind: "Kinesis shards",
				Description: fmt.Sprintf("the shards and sequence numbers of the Kinesis stream %q", t.Name)})
		}
	}
	return items, nil
}

// CheckTenantDeletion accepts every deletion, because a table is deleted with its topic.
func (*Module) CheckTenantDeletion(context.Context, tenancy.Key) error { return nil }

// CheckGrowth adds nothing to the rule in package topicrules that a stream grows only by resharding.
func (*Module) CheckGrowth(context.Context, *metadata.Topic, bool) error { return nil }

// Inherits is false, because there are no subscriptions.
func (*Module) Inherits(*metadata.Topic) bool { return false }

// FinishGrowth has no subscriptions to copy.
func (*Module) FinishGrowth(context.Context, *metadata.Topic) error { return nil }

// KeepsHistory is false, because a stream's retention is a setting of its topic, which is respected anyway.
func (*Module) KeepsHistory(*metadata.State, *metadata.Topic) bool { return false }

// Status is empty, because streams have no budget of their own.
func (*Module) Status() module.Status { return module.Status{} }
