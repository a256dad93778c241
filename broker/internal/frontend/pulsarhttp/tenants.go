package pulsarhttp

import (
	"maps"
	"net/http"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
)

func listTenants(q *request) (any, error) {
	all, err := q.admin.Tenants(q.ctx, q.broker)
	return slices.Sorted(maps.Keys(all)), err
}

func getTenant(q *request) (any, error) {
	all, err := q.admin.Tenants(q.ctx, q.broker)
	t, found := all[q.tenant]
	if err == nil && !found {
		err = refuse(http.StatusNotFound, "tenant %.100q does not exist", q.tenant)
	}
	return object{"adminRoles": append([]string{}, t.Admins...), "allowedClusters": clusters}, err
}

func writeTenant(q *request) (any, error) {
	const adminsMax = 100
	var t admin.Tenant
	switch err := q.decode(&t); {
	case err != nil:
		return nil, err
	case len(t.Admins) > adminsMax:
		return nil, refuse(http.StatusPreconditionFailed, "adminRoles can have at most %d names", adminsMax)
	case q.Method == http.MethodPut:
		return nil, q.admin.CreateTenant(q.ctx, q.broker, q.tenant, t)
	}
	return nil, q.admin.AlterTenant(q.ctx, q.broker, q.tenant, t)
}

// errForce is what Pulsar also answers by default.
var errForce = refuse(http.StatusMethodNotAllowed,
	"tenants and namespaces cannot be deleted by force: delete their contents first")

func deleteTenant(q *request) (any, error) {
	if q.flag("force") {
		return nil, errForce
	}
	return nil, q.admin.DeleteTenant(q.ctx, q.broker, q.tenant)
}
