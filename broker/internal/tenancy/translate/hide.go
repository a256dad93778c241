package translate

import (
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// hideTenants removes tenants' objects from the reports on the cluster that a user of the default tenant gets, unless
// that user is an operator. Op.Hide filters the lists of topics, groups, users and virtual hosts.
func hideTenants(c *ops.Call) {
	if c.Op.Resource != api.ResourceCluster {
		return
	}
	switch r := c.Result.(type) {
	case *api.ClusterStatus:
		hide(c, &r.Problems, func(p api.PartitionProblem) string { return p.Topic + " " + p.Problem })
		hide(c, &r.Warnings, func(warning string) string { return warning })
	case *api.LogDir:
		hide(c, &r.Replicas, func(r api.LocalReplica) string { return r.Topic })
	case *[]api.Reassignment:
		hide(c, r, func(r api.Reassignment) string { return r.Topic })
	case *[]api.Series:
		hide(c, r, func(s api.Series) string { return s.Name + " " + s.Topic })
	case *[]api.Quota:
		hide(c, r, func(q api.Quota) string { return q.Entity.User.Name })
	}
}

func hide[T any](c *ops.Call, items *[]T, text func(T) string) {
	foreign := func(item T) bool { return mentionsTenant(text(item)) }
	if slices.ContainsFunc(*items, foreign) && !isOperator(c) {
		*items = slices.DeleteFunc(slices.Clone(*items), foreign)
	}
}

// isOperator is for callers of the default tenant.
func isOperator(c *ops.Call) bool {
	return c.Rest().AuthorizedOperations(api.ResourceCluster, api.ClusterName)&(1<<api.OpAlter) != 0
}

func confineClients(c *ops.Call, key tenancy.Key) {
	if key != tenancy.Default || !isOperator(c) {
		c.Context = server.WithClientsOf(c.Context, key)
	}
}

// mentionsTenant reports whether a text contains a stored name of any tenant.
func mentionsTenant(text string) bool {
	return slices.ContainsFunc(strings.Split(text, "@")[1:], func(part string) bool { return tenancy.Key(part).Valid() })
}
