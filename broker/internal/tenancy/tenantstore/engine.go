// Package tenantstore creates, alters, deletes and lists tenants. Each change is one metadata command.
package tenantstore

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
)

// Engine has no state of its own. All fields are required.
type Engine struct {
	Route *route.Router
	// Secured is true if all clients authenticate and ACLs are enforced.
	Secured bool
	Now     func() time.Time
	// CheckDelete refuses a deletion without force because of state that the metadata does not show.
	CheckDelete func(context.Context, tenancy.Key) error
}

// Create creates a tenant, together with its first administrator.
func (e *Engine) Create(ctx context.Context, req tenancy.CreateRequest) (none tenancy.Tenant, _ error) {
	if !e.Secured {
		return none, errUnsecured
	}
	if err := tenancy.CheckName(req.Name); err != nil {
		return none, err
	}
	credentials, err := admin.StoredCredentials(req.Admin, req.Credentials)
	if err != nil {
		return none, err
	}
	s, err := e.Route.UpToDate(ctx) // the command checks the feature level
	if err != nil {
		return none, err
	}
	if err := e.checkBrokersSecured(ctx, s); err != nil {
		return none, err
	}
	first := metadata.AlterTenant{Key: tenancy.NewKey(req.Name), Admin: req.Admin, Credentials: credentials}
	return e.change(ctx, first.Key,
		&metadata.CreateTenant{AlterTenant: first, Initial: req.Limits, CreatedMs: e.Now().UnixMilli()})
}

// Alter changes a tenant. A limit below the present usage removes nothing.
func (e *Engine) Alter(ctx context.Context, req tenancy.AlterRequest) (none tenancy.Tenant, _ error) {
	k, err := e.find(ctx, req.Name)
	if err != nil {
		return none, err
	}
	credentials, err := admin.StoredCredentials(req.Admin, req.Credentials)
	if err != nil {
		return none, err
	}
	return e.change(ctx, k, &metadata.AlterTenant{Key: k, Limits: req.Limits, Admin: req.Admin,
		Credentials: credentials, RemoveAdmin: req.RemoveAdmin})
}

// Delete deletes a tenant. The state of modules follows in the background, and its groups and transactions expire.
func (e *Engine) Delete(ctx context.Context, req tenancy.DeleteRequest) error {
	k, err := e.find(ctx, req.Name)
	if err == nil && !req.Force {
		err = e.CheckDelete(ctx, k)
	}
	if err != nil {
		return err
	}
	return e.Route.Change(ctx, &metadata.DeleteTenant{Key: k, Force: req.Force})
}

// List returns all tenants by name.
func (e *Engine) List(ctx context.Context) ([]tenancy.Tenant, error) {
	e.Route.Sync(ctx)
	var out []tenancy.Tenant
	tenants := e.Route.Metadata.Latest().Tenants
	for _, name := range slices.Sorted(maps.Keys(tenants)) {
		out = append(out, clone(tenants[name]))
	}
	return out, nil
}

func (e *Engine) find(ctx context.Context, name string) (tenancy.Key, error) {
	s, err := e.Route.UpToDate(ctx)
	if err != nil {
		return "", err
	}
	if t := s.Tenants[name]; t != nil {
		return t.Key, nil
	}
	return "", api.Errorf(api.CodeInvalidRequest, "there is no tenant %.64q", name)
}

func (e *Engine) change(ctx context.Context, k tenancy.Key, cmd metadata.Command) (none tenancy.Tenant, _ error) {
	if err := e.Route.Change(ctx, cmd); err != nil {
		return none, err
	}
	if t := e.Route.Metadata.Latest().Tenant(k); t != nil {
		return clone(t), nil
	}
	return none, api.Errorf(api.CodeInvalidRequest, "tenant %q was deleted concurrently", k.Name())
}

func clone(t *tenancy.Tenant) tenancy.Tenant {
	c := *t
	c.Admins = slices.Clone(t.Admins)
	return c
}
