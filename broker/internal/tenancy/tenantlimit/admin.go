package tenantlimit

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantapi"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantstore"
)

// Admin adds their usage to the tenants of a store.
func (l *Limiter) Admin(store *tenantstore.Engine) tenantapi.Admin { return admin{l, store} }

type admin struct {
	*Limiter
	store *tenantstore.Engine
}

func (a admin) CreateTenant(ctx context.Context, req tenancy.CreateRequest) (tenantapi.Status, error) {
	t, err := a.store.Create(ctx, req)
	return tenantapi.Status{Tenant: t}, err
}

func (a admin) AlterTenant(ctx context.Context, req tenancy.AlterRequest) (tenantapi.Status, error) {
	t, err := a.store.Alter(ctx, req)
	if err != nil {
		return tenantapi.Status{}, err
	}
	return a.status(t, a.partitions()), nil
}

func (a admin) DeleteTenant(ctx context.Context, req tenancy.DeleteRequest) (struct{}, error) {
	return struct{}{}, a.store.Delete(ctx, req)
}

func (a admin) ListTenants(ctx context.Context, _ struct{}) (out []tenantapi.Status, _ error) {
	list, err := a.store.List(ctx)
	partitions := a.partitions()
	for _, t := range list {
		out = append(out, a.status(t, partitions))
	}
	return out, err
}

func (l *Limiter) partitions() map[tenancy.Key]int64 {
	counts := map[tenancy.Key]int64{}
	s := l.route.Metadata.Latest()
	for _, t := range s.Tenants {
		counts[t.Key] = int64(s.TenantPartitions(t.Key))
	}
	return counts
}

func (l *Limiter) status(t tenancy.Tenant, partitions map[tenancy.Key]int64) tenantapi.Status {
	a := l.account(t.Key)
	return tenantapi.Status{Tenant: t, Usage: tenantapi.Usage{
		Partitions: partitions[t.Key], StoredBytes: a.stored.Load(),
		Connections:           a.connections.Load() + a.connectionsElsewhere.Load(),
		ProduceBytesPerSecond: a.produce.clusterRate.Load(), FetchBytesPerSecond: a.fetch.clusterRate.Load(),
	}}
}
