package broker

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantapi"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantlimit"
)

type tenantAPI interface{ tenantapi.Admin }

func (b *Broker) openTenantLimits(context.Context) error {
	b.tenantLimits = tenantlimit.New(b.route)
	engine := b.tenantEngine()
	engine.Serve()
	b.tenantAPI = b.tenantLimits.Admin(engine)
	b.metrics.LookAtTenants(b.tenantLimits.Metrics)
	b.metrics.LookAtProcessorShares(b.tenantLimits.ThrottledTimes)
	if b.guarded() && !b.cfg.NoAdaptiveBatching {
		b.runWhenReady("processor shares", b.tenantLimits.ShareProcessors)
	}
	if b.guarded() {
		b.runWhenReady("tenant usage", b.tenantLimits.Run)
	}
	return nil
}
