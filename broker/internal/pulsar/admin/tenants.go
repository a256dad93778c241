package admin

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantapi"
)

// Tenant describes a tenant. Its JSON is a stored format.
type Tenant struct {
	Admins []string `json:"adminRoles"`
}

var errPublic = api.Errorf(api.CodePolicyViolation, "the tenant public cannot be changed or deleted")

func findTenant(ctx context.Context, b api.Broker, name string) (tenancy.Tenant, error) {
	list, err := ops.Invoke(ctx, b, tenantapi.OpListTenants, tenantapi.Admin.ListTenants, struct{}{})
	if err != nil {
		return tenancy.Tenant{}, err
	}
	for _, t := range list {
		if t.Name == name {
			return t.Tenant, nil
		}
	}
	return tenancy.Tenant{}, notFound("tenant %.100q does not exist", name)
}

// Tenants returns all tenants by name.
func (s *Service) Tenants(ctx context.Context, b api.Broker) (map[string]Tenant, error) {
	list, err := ops.Invoke(ctx, b, tenantapi.OpListTenants, tenantapi.Admin.ListTenants, struct{}{})
	if err != nil {
		return nil, err
	}
	all := map[string]Tenant{}
	for _, t := range list {
		all[t.Name] = Tenant{t.Admins}
	}
	prefixes, err := prefixTenants.List(s.clusterObjects())
	for _, e := range prefixes {
		all[e.Name] = e.Value
	}
	all[Public] = Tenant{}
	return all, err
}

// CreateTenant creates a tenant, or a prefix tenant if clients do not authenticate. CodeDuplicateResource.
func (s *Service) CreateTenant(ctx context.Context, b api.Broker, name string, t Tenant) error {
	if err := checkEntity("tenant", name); err != nil {
		return err
	}
	all, err := s.Tenants(ctx, b)
	if err != nil {
		return err
	}
	if _, exists := all[name]; exists {
		return api.Errorf(api.CodeDuplicateResource, "tenant %q already exists", name)
	}
	if !s.host.Secured {
		return write(ctx, b, prefixTenants.Put(name, t).If(0))
	}
	_, err = ops.Invoke(ctx, b, tenantapi.OpCreateTenant, tenantapi.Admin.CreateTenant, tenancy.CreateRequest{Name: name})
	if err != nil {
		return err
	}
	return s.AlterTenant(ctx, b, name, t)
}

// AlterTenant replaces the administrators of a tenant.
func (s *Service) AlterTenant(ctx context.Context, b api.Broker, name string, t Tenant) error {
	switch sc, err := s.enter(ctx, b, name); {
	case err != nil:
		return err
	case name == Public:
		return errPublic
	case sc.prefix != Public:
		return write(ctx, b, prefixTenants.Put(name, t))
	}
	old, err := findTenant(ctx, b, name)
	var changes []tenancy.AlterRequest
	for _, user := range t.Admins {
		changes = append(changes, tenancy.AlterRequest{Name: name, Admin: user})
	}
	for _, user := range old.Admins {
		if !slices.Contains(t.Admins, user) {
			changes = append(changes, tenancy.AlterRequest{Name: name, RemoveAdmin: user})
		}
	}
	for i := 0; i < len(changes) && err == nil; i++ {
		_, err = ops.Invoke(ctx, b, tenantapi.OpAlterTenant, tenantapi.Admin.AlterTenant, changes[i])
	}
	return err
}

// DeleteTenant deletes a tenant. CodeNotEmpty.
func (s *Service) DeleteTenant(ctx context.Context, b api.Broker, name string) error {
	if name == Public {
		return errPublic
	}
	sc, err := s.enter(ctx, b, name)
	if err != nil {
		return err
	}
	switch {
	case len(s.namespacesOf(sc)) > 0:
		return api.Errorf(CodeNotEmpty, "tenant %q still has namespaces", name)
	case sc.prefix != Public:
		return write(ctx, b, prefixTenants.Delete(name))
	}
	_, err = ops.Invoke(ctx, b, tenantapi.OpDeleteTenant, tenantapi.Admin.DeleteTenant, tenancy.DeleteRequest{Name: name})
	return err
}
