package mq

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Component says what a Parameter configures.
type Component string

// The components, as stored: never rename.
const (
	// VHostLimit is MaxConnections or MaxQueues for a virtual host.
	VHostLimit Component = "vhost-limits"
	// UserLimit is MaxConnections or MaxChannels for a user.
	UserLimit Component = "user-limits"
	// VHostFlag is ProtectedFromDeletion for a virtual host. Its value is true.
	VHostFlag Component = "vhost-flags"
	// GlobalParameter is a value that tools keep in the cluster. Brokers only report it.
	GlobalParameter Component = "global"
)

// The names of parameters. A limit is an integer, and a negative one is no limit.
const (
	MaxConnections        = "max-connections"
	MaxQueues             = "max-queues"
	MaxChannels           = "max-channels"
	ProtectedFromDeletion = "protected_from_deletion"

	// ClusterName, ClusterTags and ClusterID are the global parameters that identify a cluster. ClusterID is read-only.
	ClusterName = "cluster_name"
	ClusterTags = "cluster_tags"
	ClusterID   = "internal_cluster_id"
)

// Parameter is one setting of a virtual host, a user or the cluster. The last two belong to the DefaultVHost, so each
// tenant has its own.
type Parameter struct {
	Component Component
	Name      Name
	User      string // of a UserLimit, without the tenant
	Value     string // in JSON
}

// DeletionProtection returns the parameter that keeps clients from deleting a virtual host.
func DeletionProtection(vhost string) Parameter {
	return Parameter{Component: VHostFlag, Name: Name{vhost, ProtectedFromDeletion}, Value: "true"}
}

// IdentifiesCluster reports whether a parameter must not be copied to another cluster.
func (p Parameter) IdentifiesCluster() bool {
	return p.Component == GlobalParameter && slices.Contains([]string{ClusterName, ClusterTags, ClusterID}, p.Name.Name)
}

// Translate implements tenancy.Translatable.
func (p *Parameter) Translate(t *tenancy.Translator) { p.Name.Translate(t) }

// AlterParameter sets or deletes a parameter.
type AlterParameter struct {
	Parameter
	Delete bool
}

// UserLimits is for the part of the broker that deletes users. It checks no ACLs.
type UserLimits interface {
	// DeleteUserLimits deletes all limits of a user, given by its stored name. It succeeds if there are none.
	DeleteUserLimits(ctx context.Context, user string) error
}

// OpAlterParameter is the entry of Topology.AlterParameter.
var OpAlterParameter = ops.Declare(Topology.AlterParameter, &ops.Op{Name: "AlterParameter",
	Resource: api.ResourceCluster, Permission: api.OpAlter,
	Authorize: func(g ops.Guard) error { return g.CheckTag(account.Administrator, g.Arg.(*AlterParameter).Name.VHost) },
	Tenant:    ops.InArg, Audited: true, Audit: auditParameter})

// auditParameter leaves out the value of a global parameter, which can hold a password.
func auditParameter(c *ops.Call) ops.Event {
	p := c.Arg.(*AlterParameter)
	return audited(c, "parameter", p.Name, func() ops.Details {
		details := ops.Details{"delete": p.Delete, "component": ops.Clip(string(p.Component))}
		if p.Component == UserLimit {
			details["limited_user"] = ops.Clip(p.User)
		}
		if p.Component != GlobalParameter {
			details["value"] = ops.Clip(p.Value)
		}
		return details
	})
}

// hideParameters shows the name and tags of the cluster to all its users. The tag monitoring adds the rest but the
// other global parameters, which can hold passwords.
func hideParameters(g ops.Guard, list *[]Parameter) {
	ops.HideForeign(g, list, func(p Parameter) string { return p.Name.VHost })
	if g.MayOnCluster(api.OpDescribe) || g.HasTag(account.Administrator) {
		return
	}
	monitoring := g.HasTag(account.Monitoring)
	*list = slices.DeleteFunc(*list, func(p Parameter) bool {
		return !p.IdentifiesCluster() && (!monitoring || p.Component == GlobalParameter)
	})
}
