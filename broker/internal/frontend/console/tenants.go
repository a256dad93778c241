package console

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantapi"
)

type tenantsView struct {
	Pager
	Rows    []tenantapi.Status
	Command string
}

// tenantsPage shows each tenant's usage and limits.
func tenantsPage(q *request) (any, string, error) {
	b, _ := q.broker.(api.Broker)
	list, err := ops.Invoke(q.Context(), b, tenantapi.OpListTenants, tenantapi.Admin.ListTenants, struct{}{})
	if err != nil {
		return nil, "", err
	}
	v := &tenantsView{Command: command("tenant", "list")}
	v.Rows, v.Pager = choose(q, list, func(t tenantapi.Status) string { return t.Name })
	return v, "", nil
}

func (q *request) ofTenant() bool { return tenancy.Of(q.who.Name) != tenancy.Default }
