// Package schemasmodule connects the schema registry and the validation of records to the broker.
package schemasmodule

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/schemas/store"
	"github.com/flotilla-log/flotilla/broker/internal/schemas/validate"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/partition"
)

// Module implements module.Module and module.Validator.
type Module struct {
	module.NoReaders // the registry reads no topic

	host      *module.Host
	registry  *store.Registry
	validator *validate.Validator
}

// New returns the module.
func New() *Module { return &Module{} }

// Open creates the registry and the validator.
func (m *Module) Open(h *module.Host) {
	m.host = h
	m.registry = store.New(h.Route, store.Config{Now: h.Now, ParsedBytes: h.Memory.ParsedSchemas,
		Create: func(ctx context.Context) error { return h.CreateStateTopic(ctx, schemas.Topic) }})
	m.validator = &validate.Validator{Registry: m.registry, Logger: h.Route.Logger, Rejected: h.Metrics.SchemaRejected.Add}
}

// Start keeps this broker's cache of schemas current.
func (m *Module) Start() { m.host.RunWhenReady("schema cache", m.registry.Run) }

// Flush does nothing, because clients wait for each change.
func (*Module) Flush(context.Context) {}

// Stop does nothing, because the broker ends the cache's loop.
func (*Module) Stop() {}

// Close does nothing, because the registry's service ends with its replica.
func (*Module) Close() {}

// Operations returns the interfaces of package schemas. Mirrors find their links.SchemaFollower in it too.
func (m *Module) Operations() any { return m.registry }

// Registry is for other modules, from Open on. It checks no ACLs.
func (m *Module) Registry() *store.Registry { return m.registry }

// Validates implements module.Validator.
func (*Module) Validates(t *metadata.Topic) bool { return validate.Enabled(t) }

// CheckBatch implements module.Validator.
func (m *Module) CheckBatch(t *metadata.Topic) partition.Check { return m.validator.Batch(t) }

// CheckMessages implements module.Validator.
func (m *Module) CheckMessages(ctx context.Context, t *metadata.Topic, messages []api.Message) []error {
	return m.validator.Messages(ctx, t, messages)
}

// State is the registry's topic.
func (m *Module) State() module.State {
	return module.State{Topic: schemas.Topic,
		NewService: func(h *replicas.Replica) service.Service { return m.registry.NewService(h) }}
}

// CheckCut accepts every cut. The registry is cut after the records, so it has the schemas that they use.
func (*Module) CheckCut(_, _ *metadata.State) error { return nil }

// AdaptCopy keeps the settings, because validation attracts no traffic.
func (*Module) AdaptCopy(module.Copy) {}

// Copier copies the subjects of tenants.
func (m *Module) Copier() module.Copier { return tenantCopier{m} }

// Unmirrored lists nothing. Mirrors copy every subject, and refuse a promotion if they had to skip one.
func (*Module) Unmirrored(context.Context, []*metadata.Topic) ([]module.Item, error) { return nil, nil }

// CheckTenantDeletion accepts every deletion. The registry's leader removes the subjects of deleted tenants.
func (*Module) CheckTenantDeletion(context.Context, tenancy.Key) error { return nil }

// CheckGrowth accepts all growth, because subjects do not depend on partitions.
func (*Module) CheckGrowth(context.Context, *metadata.Topic, bool) error { return nil }

// Inherits is false, because there are no subscriptions.
func (*Module) Inherits(*metadata.Topic) bool { return false }

// FinishGrowth has no subscriptions to copy.
func (*Module) FinishGrowth(context.Context, *metadata.Topic) error { return nil }

// KeepsHistory is false, because records are validated only when they are appended.
func (*Module) KeepsHistory(*metadata.State, *metadata.Topic) bool { return false }

// Status describes the stored schemas, and the cache of parsed ones.
func (m *Module) Status() module.Status {
	return module.Status{Pools: []pool.Usage{m.registry.StoredUsage(), m.registry.ParsedUsage()}}
}
