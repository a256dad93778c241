// Package keysmodule connects reads and conditional appends by key to the broker.
package keysmodule

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/keys/keyservice"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Module implements module.Module and module.KeyPlacer.
type Module struct {
	module.NoReaders // a read by key leaves no state

	service *keyservice.Service
}

// New returns the module.
func New() *Module { return &Module{} }

// Open creates the service.
func (m *Module) Open(h *module.Host) {
	m.service = keyservice.New(h.Route, h.Records, func(topic string) partition.Check {
		return h.Validator.CheckBatch(h.Route.Metadata.Latest().Topic(topic))
	})
}

// Start begins to answer other brokers.
func (m *Module) Start() { m.service.Serve() }

// Flush does nothing, because clients wait for each append.
func (*Module) Flush(context.Context) {}

// Stop does nothing, because the service has no goroutines.
func (*Module) Stop() {}

// Close does nothing, because the service holds no resources.
func (*Module) Close() {}

// Operations returns keys.Operations.
func (m *Module) Operations() any { return m.service }

// CheckPlacement implements module.KeyPlacer.
func (m *Module) CheckPlacement(t *metadata.Topic, p int32, next partition.Check) partition.Check {
	return m.service.CheckPlacement(t, p, next)
}

// VerifyPlacement implements module.KeyPlacer.
func (m *Module) VerifyPlacement(ctx context.Context, t *metadata.Topic, from map[api.PartitionID]record.Offset) error {
	return m.service.VerifyPlacement(ctx, t, from)
}

// State is empty, because each replica derives its key index from its log.
func (*Module) State() module.State { return module.State{} }

// CheckCut accepts every cut, because a restored replica builds its index from the restored log.
func (*Module) CheckCut(_, _ *metadata.State) error { return nil }

// AdaptCopy keeps the settings, because the copy has the same partitions and so the same placement of keys.
func (*Module) AdaptCopy(module.Copy) {}

// Copier is nil, because each cluster derives the index from the records.
func (*Module) Copier() module.Copier { return nil }

// Unmirrored lists nothing, because a mirror has the records from which the index is derived.
func (*Module) Unmirrored(context.Context, []*metadata.Topic) ([]module.Item, error) { return nil, nil }

// CheckTenantDeletion accepts every deletion, because an index is deleted with its topic.
func (*Module) CheckTenantDeletion(context.Context, tenancy.Key) error { return nil }

// CheckGrowth adds nothing to the metadata's own rule that a topic with a key index cannot grow.
func (*Module) CheckGrowth(context.Context, *metadata.Topic, bool) error { return nil }

// Inherits is false, because there are no subscriptions.
func (*Module) Inherits(*metadata.Topic) bool { return false }

// FinishGrowth has no subscriptions to copy.
func (*Module) FinishGrowth(context.Context, *metadata.Topic) error { return nil }

// KeepsHistory is true for a topic with a key index, whose old records can be read by key.
func (*Module) KeepsHistory(s *metadata.State, t *metadata.Topic) bool {
	return s.TopicConfig(t, api.NoBroker).KeyIndex
}

// Status is empty, because the replicas report on their indexes.
func (*Module) Status() module.Status { return module.Status{} }
