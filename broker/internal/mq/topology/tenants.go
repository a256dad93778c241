package topology

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// Each tenant has its own default virtual host. It enters the copy with the tenant, and the registry with the first
// object in it. So tenants that do not use AMQP need no registry.

// A tenant's share of the registry's limits.
const (
	maxTenantVHosts   = 100
	maxTenantPolicies = 100
)

// maxTenantLocalBytes is a tenant's share of one broker's local queues.
const maxTenantLocalBytes = maxLocalBytes / 4

var errTenantFull = mq.Refuse(mq.PreconditionFailed,
	"the tenant has reached a limit: %d exchanges, queues and bindings, %d MiB of definitions, "+
		"or its share of what the cluster has left",
	registry.MaxTenantEntries, registry.MaxTenantBytes>>20)

// current makes the copy current with both the registry and the tenants. That holds for the objects of the tenant to
// which a stored name belongs, such as that of a virtual host.
func (t *Topology) current(ctx context.Context, stored string) error {
	err := t.registry.Current(ctx)
	if err == nil {
		err = t.awaitChanges(ctx, tenancy.Of(stored))
	}
	if t.route.Metadata.Latest().TenantRevision != t.tenantRevision.Load() {
		t.addTenants()
	}
	return err
}

func (t *Topology) addTenants() {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.route.Metadata.Latest()
	for _, tenant := range s.Tenants {
		if name := tenant.Key.Qualify(mq.DefaultVHost); t.vhosts[name] == nil {
			t.putVHost(mq.VHost{Name: name})
			t.implicit[name] = true
		}
	}
	t.tenantRevision.Store(s.TenantRevision)
}

// admit prepares the registry for a new entry.
func (t *Topology) admit(ctx context.Context, e registry.Entry) error {
	k := tenancy.Of(e.VHost)
	switch {
	case k == tenancy.Default:
	case t.tenantGone(e.VHost):
		return noVHost(e.VHost)
	case (e.Kind == registry.VHost || e.Kind == registry.Policy) && t.tenantFull(k, e.Key):
		return mq.Refuse(mq.PreconditionFailed, "a tenant has at most %d vhosts and %d policies", maxTenantVHosts,
			maxTenantPolicies)
	case e.Kind != registry.VHost && get(t, t.implicit, e.VHost):
		return t.submit(ctx, registry.Create, vhostEntry(mq.VHost{Name: e.VHost}))
	}
	return t.admitEntry(e)
}

// tenantFull reports whether a virtual host or policy is new and exceeds its tenant's share.
func (t *Topology) tenantFull(k tenancy.Key, key registry.Key) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	vhosts, policies := 0, 0
	for name, v := range t.vhosts {
		if tenancy.Of(name) != k {
			continue
		}
		vhosts++
		for _, p := range v.policies {
			if !p.is(key) {
				policies++
			}
		}
	}
	if key.Kind == registry.VHost {
		return t.vhosts[key.VHost] == nil && vhosts >= maxTenantVHosts
	}
	return policies >= maxTenantPolicies
}

func (t *Topology) tenantGone(vhost string) bool {
	k := tenancy.Of(vhost)
	return k != tenancy.Default && t.route.Metadata.Latest().Tenant(k) == nil
}

// sweepTenants deletes the virtual hosts of deleted tenants. A tenant is created before its virtual hosts, so metadata
// that is synced after they were listed can tell.
func (t *Topology) sweepTenants() {
	stored, evicted := t.dropAbandoned()
	for _, c := range evicted {
		c.Disconnect("the tenant was deleted")
	}
	if len(stored) == 0 {
		return
	}
	wake.Up(t.sweeps) // look again until they are gone
	ctx, cancel := context.WithTimeout(t.ctx, registry.RequestTimeout)
	defer cancel()
	if !t.registry.Leads() || !t.route.Sync(ctx) {
		return
	}
	for _, name := range stored {
		if !t.tenantGone(name) {
			continue
		}
		if err := t.deleteVHost(ctx, name); err != nil {
			t.route.Logger.Debug("deleting a vhost of a deleted tenant", "vhost", name, "error", err)
		}
	}
}

// dropAbandoned drops the implicit virtual hosts of unknown tenants, and lists their others.
func (t *Topology) dropAbandoned() (stored []string, evicted []*connection) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name := range t.vhosts {
		switch {
		case !t.tenantGone(name):
		case t.implicit[name]:
			evicted = append(evicted, t.dropVHost(name)...)
		default:
			stored = append(stored, name)
		}
	}
	return stored, evicted
}
