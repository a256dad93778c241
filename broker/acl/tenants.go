package acl

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/listing"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// withinTenant lists the operations on the cluster resource that can be confined to a tenant. A tenant's users are
// refused all others, whatever their ACLs say.
var withinTenant = map[*ops.Op]bool{
	ops.InitProducer: true, ops.GroupsWithSettings: true,
	ops.DescribeUsers: true, ops.AlterUser: true, ops.IsSuperUser: true,
	ops.DescribeACLs: true, ops.CreateACLs: true, ops.DeleteACLs: true,
	ops.AlterVHost: true, ops.AlterPolicy: true, ops.FindQueue: true,
	ops.ListConnections: true, ops.CloseConnection: true,
	ops.WriteMarker: true, ops.MayAlterCluster: true, ops.AlterNamespace: true,
	ops.ListMQTTSessions: true, ops.DeleteMQTTSessions: true,
	// The tenant interceptor filters the results of these.
	ops.Status: true, ops.History: true, ops.LogDir: true, ops.Reassignments: true, ops.BrokerSettings: true,
	ops.ListClients: true, ops.DescribeQuotas: true,
}

func (g guard) tenant() tenancy.Key { return tenancy.OfCaller(g.Caller()) }

// foreign reports whether a stored name is in a tenant that the caller may not know of.
func (g guard) foreign(name string) bool {
	return name != "" && tenancy.Of(name) != g.tenant() && !g.rules().operates(g.Caller().Principal, g.Caller().Host)
}

// confine keeps callers in their tenant where a permission on the cluster, or none, is all that a call needs.
func (g guard) confine() error {
	outside := false
	switch a := g.Arg.(type) {
	case *api.TopicPartition:
		outside = g.Op == ops.WriteMarker && g.foreign(a.Topic)
	case *api.CreateTopicRequest:
		if tenancy.Of(a.Name) != g.tenant() {
			return g.topic(api.OpCreate, a.Name)
		}
	case *mq.ConnectionRequest:
		if tenancy.Of(a.VHost) != g.tenant() {
			return mq.Refuse(mq.NotFound, "vhost %s not found", a.VHost)
		}
	case *api.AlterUserRequest:
		outside = g.foreign(a.Name)
	case *[]api.ACL:
		outside = slices.ContainsFunc(*a, func(a api.ACL) bool { return a.Name != "" && tenancy.Of(a.Name) != g.tenant() })
	case *api.ACLFilter, *[]api.ACLFilter:
		g.Context = tenancy.WithKey(g.Context, g.tenant())
	case *mq.AlterVHost:
		outside = g.foreign(a.Name)
	case *mq.AlterPolicy:
		outside = g.foreign(a.Name.VHost)
	case *mq.Name:
		outside = g.foreign(a.VHost)
	case *mq.CloseConnection:
		outside = g.tenant() != tenancy.Default && !g.seesConnection(a.Owner)
	}
	if outside || g.Op.Resource == api.ResourceCluster && !withinTenant[g.Op] && g.tenant() != tenancy.Default {
		return g.refuse(g.Op.Permission, api.ResourceCluster, api.ClusterName)
	}
	return nil
}

func (g guard) seesConnection(owner mq.Owner) bool {
	list, _ := ops.Invoke(g.Context, g.Rest(), ops.ListConnections, mq.Topology.ListConnections, mq.Scope{})
	return slices.ContainsFunc(list, func(c mq.ConnectionInfo) bool { return c.Owner == owner && !g.foreign(c.VHost) })
}

// hideTenants removes other tenants' objects from the lists that a permission on the cluster shows in full.
func (g guard) hideTenants() {
	switch r := g.Result.(type) {
	case *api.Metadata: // also for operators, whose consumers would match their patterns against these topics
		k := g.tenant()
		other := func(t api.TopicMetadata) bool { return tenancy.Of(t.Name) != k }
		if *g.Arg.(*[]string) == nil && slices.ContainsFunc(r.Topics, other) {
			r.Topics = slices.DeleteFunc(slices.Clone(r.Topics), other)
		}
	case *[]api.TopicSummary: // operators get them with the internal topics
		if internal := *g.Arg.(*bool); !internal {
			*r = slices.DeleteFunc(*r, func(t api.TopicSummary) bool { return tenancy.Of(t.Name) != g.tenant() })
		}
	case *listing.Page[api.TopicSummary]:
		r.Items = slices.DeleteFunc(r.Items, func(t api.TopicSummary) bool { return tenancy.Of(t.Name) != g.tenant() })
	case *[]api.QueueDescription:
		*r = slices.DeleteFunc(*r, func(q api.QueueDescription) bool { return tenancy.Of(q.Name) != g.tenant() })
	case *[]api.GroupSummary:
		hideForeign(g, r, func(s api.GroupSummary) string { return s.Group })
	case *[]api.User:
		hideForeign(g, r, func(u api.User) string { return u.Name })
	case *[]string:
		if g.Op == ops.GroupsWithSettings {
			hideForeign(g, r, func(group string) string { return group })
		}
	case *[]mq.ConnectionInfo:
		hideForeign(g, r, func(c mq.ConnectionInfo) string { return c.VHost })
	case *mq.Definitions:
		hideForeign(g, &r.VHosts, func(v mq.VHost) string { return v.Name })
		hideForeign(g, &r.Policies, func(p mq.Policy) string { return p.Name.VHost })
	}
}

func hideForeign[T any](g guard, list *[]T, name func(T) string) {
	*list = slices.DeleteFunc(*list, func(item T) bool { return g.foreign(name(item)) })
}
