package broker

import (
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantstore"
)

func (b *Broker) tenantEngine() *tenantstore.Engine {
	return &tenantstore.Engine{Route: b.route, Secured: b.guarded(), Now: b.cfg.Seams.Now,
		CheckDelete: b.modules.CheckTenantDeletion}
}

// loginTenant finds a tenant whose users may log in. Without ACLs there is none, because nothing would confine them.
func (b *Broker) loginTenant(name string) *tenancy.Tenant {
	if !b.guarded() {
		return nil
	}
	return b.node.Latest().Tenants[name]
}
