package acl

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// NewTenantRules is NewRules for a cluster with tenants. Each tenant gets separate rules over unprefixed names, so no
// wildcard or prefix can cross tenants.
func NewTenantRules(acls []api.ACL, supers []api.Principal, tenants map[string]*tenancy.Tenant) *Rules {
	byTenant := map[tenancy.Key][]api.ACL{}
	for _, a := range acls {
		k, local := tenancy.SplitACL(a)
		byTenant[k] = append(byTenant[k], local)
	}
	r := NewRules(byTenant[tenancy.Default], supers)
	r.tenants = map[tenancy.Key]*Rules{}
	for _, t := range tenants {
		var admins []api.Principal
		for _, name := range t.Admins {
			admins = append(admins, api.Principal{Type: api.UserPrincipal, Name: name})
		}
		r.tenants[t.Key] = NewRules(byTenant[t.Key], admins)
	}
	return r
}

// of returns a principal's tenant, the rules there, and the principal's name in them. A deleted tenant has nil rules.
func (r *Rules) of(who api.Principal) (k tenancy.Key, rules *Rules, local api.Principal) {
	if k, who.Name = tenancy.Split(who.Name); k == tenancy.Default {
		return k, r, who
	}
	return k, r.tenants[k], who
}

// decide takes stored names. For a tenant's user, the cluster resource stands for the tenant: see authorizer.Before.
func (r *Rules) decide(who api.Principal, host string, op api.Operation, t api.ResourceType, name string) verdict {
	home, rules, who := r.of(who)
	owner, local := tenancy.Split(name)
	switch {
	case rules == nil:
	case home == owner, name == "", t == api.ResourceCluster && owner == tenancy.Default:
		return rules.decideLocal(who, host, op, t, local)
	case home != tenancy.Default:
	case r.supers[who], t == api.ResourceTopic && op == api.OpDescribe && r.operates(who, host):
		return verdict{allowed: true}
	}
	return verdict{denied: true}
}

// operates reports whether a principal may alter the cluster itself.
func (r *Rules) operates(who api.Principal, host string) bool {
	v := r.decideLocal(who, host, api.OpAlter, api.ResourceCluster, api.ClusterName)
	return tenancy.Of(who.Name) == tenancy.Default && v.allowed && !v.denied
}
