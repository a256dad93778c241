// Package tenantapi declares the administration of tenants. Front ends call it with ops.Invoke.
package tenantapi

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Admin manages tenants.
type Admin interface {
	CreateTenant(context.Context, tenancy.CreateRequest) (Status, error)
	ListTenants(context.Context, struct{}) ([]Status, error)
	AlterTenant(context.Context, tenancy.AlterRequest) (Status, error)
	DeleteTenant(context.Context, tenancy.DeleteRequest) (struct{}, error)
}

// Usage is how much a tenant uses of each limit.
type Usage tenancy.Limits

// Status is a tenant with its usage across the cluster.
type Status struct {
	tenancy.Tenant
	Usage Usage
}
