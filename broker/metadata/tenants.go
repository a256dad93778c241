package metadata

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pmap"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const (
	maxTenants      = 500
	maxTenantAdmins = 32
)

// Tenant is a namespace with its own users and limits.
type Tenant = tenancy.Tenant

// Tenant returns the tenant with a key. It returns nil for a deleted tenant and for the default tenant.
func (s *State) Tenant(k tenancy.Key) *Tenant {
	if t := s.Tenants[k.Name()]; t != nil && t.Key == k {
		return t
	}
	return nil
}

// TenantPartitions counts a tenant's partitions, including those of deleted topics that subscriptions retain.
func (s *State) TenantPartitions(k tenancy.Key) int { return tablesOf(s).tenantPartitions.At(k) }

// UserOfLogin returns the stored name of the user that a login name stands for. The user need not exist. No login of
// a tenant is also a user of the default tenant: CreateTenant and AlterUser see to that.
func (s *State) UserOfLogin(login string) string {
	if user, tenant := tenancy.SplitLogin(login); s.Tenants[tenant] != nil {
		return s.Tenants[tenant].Key.Qualify(user)
	}
	return login
}

// CreateTenant creates a tenant and applies a first change to it. The proposer makes Key with tenancy.NewKey.
type CreateTenant struct {
	AlterTenant
	Initial   tenancy.Limits `json:"initial,omitzero"`
	CreatedMs int64          `json:"created_ms"`
}

// AlterTenant changes a tenant's limits and administrators. See tenancy.AlterRequest.
type AlterTenant struct {
	Key         tenancy.Key                  `json:"key"`
	Limits      tenancy.LimitChanges         `json:"limits,omitzero"`
	Admin       string                       `json:"admin,omitempty"`
	Credentials map[api.Mechanism]Credential `json:"credentials,omitempty"`
	RemoveAdmin string                       `json:"remove_admin,omitempty"`
}

// DeleteTenant deletes a tenant and all that the metadata holds of it. CodePolicyViolation if it has topics, unless
// Force is set.
type DeleteTenant struct {
	Key   tenancy.Key `json:"key"`
	Force bool        `json:"force,omitempty"`
}

func (*CreateTenant) kind() string { return "create-tenant" }
func (*AlterTenant) kind() string  { return "alter-tenant" }
func (*DeleteTenant) kind() string { return "delete-tenant" }

func noTenant(k tenancy.Key) error {
	return api.Errorf(api.CodeInvalidRequest, "there is no tenant %q", k.Name())
}

func (c *CreateTenant) check(s *State) error {
	switch {
	case s.Level < feature.Tenants:
		return api.Errorf(api.CodePolicyViolation,
			"tenants need feature level %d and the cluster has %d: upgrade all brokers first", feature.Tenants, s.Level)
	case len(s.Tenants) >= maxTenants:
		return api.Errorf(api.CodePolicyViolation, "the limit of %d tenants is reached", maxTenants)
	}
	return cmp.Or(tenancy.CheckName(c.Key.Name()), c.Initial.Check(), c.AlterTenant.check(s))
}

func (c *CreateTenant) apply(ch *change) (Result, error) {
	name := c.Key.Name()
	if !c.Key.Valid() {
		return Result{}, api.Errorf(api.CodeInvalidRequest, "invalid tenant key %q", c.Key)
	}
	if ch.s.Tenants[name] != nil {
		return Result{}, api.Errorf(api.CodeInvalidRequest, "tenant %q already exists", name)
	}
	for _, user := range namesOf(ch.s.Users, tenancy.Default) {
		if _, tenant := tenancy.SplitLogin(user); tenant == name {
			return Result{}, api.Errorf(api.CodePolicyViolation,
				"user %q could no longer log in if there were a tenant %q: choose another name", user, name)
		}
	}
	ch.ownTenants()[name] = &Tenant{Name: name, Key: c.Key, CreatedMs: c.CreatedMs, Limits: c.Initial}
	return c.AlterTenant.apply(ch)
}

func (c *AlterTenant) check(s *State) error {
	if err := (tenancy.Limits{}).With(c.Limits).Check(); err != nil {
		return err
	}
	t := s.Tenant(c.Key)
	switch {
	case c.Admin != "" && t != nil && len(t.Admins) >= maxTenantAdmins && !slices.Contains(t.Admins, c.Admin):
		return api.Errorf(api.CodePolicyViolation, "a tenant has at most %d administrators", maxTenantAdmins)
	case len(c.Credentials) > 0:
		return c.password(s).check(s)
	case c.Admin != "":
		return checkUserName(c.Admin)
	}
	return nil
}

// password replaces all credentials of the administrator, so that no mechanism keeps the old password.
func (c *AlterTenant) password(s *State) *AlterUser {
	cmd := &AlterUser{Name: c.Key.Qualify(c.Admin), Set: c.Credentials}
	if u := s.Users[cmd.Name]; u != nil {
		cmd.Remove = slices.DeleteFunc(slices.Sorted(maps.Keys(u.Credentials)),
			func(m api.Mechanism) bool { return c.Credentials[m].Iterations > 0 })
	}
	return cmd
}

func (c *AlterTenant) apply(ch *change) (Result, error) {
	old := ch.s.Tenant(c.Key)
	if old == nil {
		return Result{}, noTenant(c.Key)
	}
	t := *old
	t.Limits, t.Admins = t.Limits.With(c.Limits), slices.Clone(t.Admins)
	if i := slices.Index(t.Admins, c.RemoveAdmin); i >= 0 {
		t.Admins = slices.Delete(t.Admins, i, i+1)
	} else if c.RemoveAdmin != "" {
		return Result{}, api.Errorf(api.CodeInvalidRequest, "%.256q is not an administrator of tenant %q",
			c.RemoveAdmin, t.Name)
	}
	if c.Admin != "" && !slices.Contains(t.Admins, c.Admin) {
		t.Admins = append(t.Admins, c.Admin)
	}
	ch.ownTenants()[t.Name] = &t
	if len(c.Credentials) == 0 {
		return Result{}, nil
	}
	return c.password(ch.s).apply(ch)
}

func (*DeleteTenant) check(*State) error { return nil }

func (c *DeleteTenant) apply(ch *change) (Result, error) {
	s, k := ch.s, c.Key
	if s.Tenant(k) == nil {
		return Result{}, noTenant(k)
	}
	topics := keysOf(pmap.WithPrefix(storedTables(s).topics, k.Prefix()))
	if len(topics) > 0 && !c.Force {
		return Result{}, api.Errorf(api.CodePolicyViolation,
			"tenant %q still has topics or queues (%d, including %q): delete them first, or force the deletion",
			k.Name(), len(topics), api.OriginalTopic(tenancy.Local(topics[0])))
	}
	for _, name := range topics {
		ch.recordDeleted(s.Topic(name))
		ch.removeTopic(s.Topic(name))
	}
	x := ownTables(s)
	for name := range pmap.WithPrefix(x.groups, k.Prefix()) {
		x.groups, x.pushOwners = x.groups.Delete(name), x.pushOwners.Delete(name)
		s.Catalog = s.Catalog.Without(catalog.Group(name))
	}
	s.Catalog = s.Catalog.WithoutNames(catalog.Cluster(), func(name string) bool { return tenancy.Of(name) == k })
	s.Users = withoutTenant(s.Users, k)
	s.ACLs = slices.DeleteFunc(slices.Clone(s.ACLs), func(a api.ACL) bool { return tenancy.Of(a.Name) == k })
	s.Quotas = slices.DeleteFunc(slices.Clone(s.Quotas),
		func(q api.Quota) bool { return strings.HasPrefix(q.Entity.User.Name, k.Prefix()) })
	s.QuotaRevision++
	delete(ch.ownTenants(), k.Name())
	return Result{}, nil
}

// ownTenants returns State.Tenants for a change. Permissions depend on tenants, so the ACL revision rises too.
func (ch *change) ownTenants() map[string]*Tenant {
	ch.s.Tenants, ch.dirty = cloneMap(ch.s.Tenants), true
	ch.s.TenantRevision++
	ch.s.ACLRevision++
	return ch.s.Tenants
}

// namesOf returns the keys of m that belong to a tenant, in order.
func namesOf[V any](m map[string]V, k tenancy.Key) (names []string) {
	for name := range m {
		if tenancy.Of(name) == k {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func withoutTenant[V any](m map[string]V, k tenancy.Key) map[string]V {
	m = maps.Clone(m)
	maps.DeleteFunc(m, func(name string, _ V) bool { return tenancy.Of(name) == k })
	return m
}
