package tenantapi

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// The names of tenants are confidential, so the list is for administrators too.
var (
	OpCreateTenant = ops.Declare(Admin.CreateTenant, &ops.Op{Name: "CreateTenant",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.NoTenants,
		Audited: true, Audit: func(c *ops.Call) ops.Event {
			req := c.Arg.(*tenancy.CreateRequest)
			return ops.Event{On: ops.On("tenant", req.Name), Details: ops.Details{"limits": req.Limits,
				"admin": ops.Clip(req.Admin), "credentials": len(req.Credentials)}}
		}})
	OpListTenants = ops.Declare(Admin.ListTenants, &ops.Op{Name: "ListTenants",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.NoTenants})
	OpAlterTenant = ops.Declare(Admin.AlterTenant, &ops.Op{Name: "AlterTenant",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.NoTenants,
		Audited: true, Audit: func(c *ops.Call) ops.Event {
			req := c.Arg.(*tenancy.AlterRequest)
			return ops.Event{On: ops.On("tenant", req.Name), Details: ops.Details{"limits": req.Limits,
				"admin": ops.Clip(req.Admin), "credentials": len(req.Credentials), "remove_admin": ops.Clip(req.RemoveAdmin)}}
		}})
	OpDeleteTenant = ops.Declare(Admin.DeleteTenant, &ops.Op{Name: "DeleteTenant",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.NoTenants,
		Audited: true, Audit: func(c *ops.Call) ops.Event {
			req := c.Arg.(*tenancy.DeleteRequest)
			return ops.Event{On: ops.On("tenant", req.Name), Details: ops.Details{"force": req.Force}}
		}})
)
