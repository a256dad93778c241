package broker

import (
	"github.com/flotilla-log/flotilla/broker/acl"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/streamsgroup"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/translate"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// access is how the callers of a front end reach this broker. Every call passes these interceptors, from the top.
//
// ACLs apply only once TLS is required. Until then, clients need not authenticate.
func (b *Broker) access(frontEnd string) api.Access {
	var tenantLimits, authorizer ops.Interceptor
	if b.guarded() {
		tenantLimits = b.tenantLimits
		authorizer = acl.Interceptor(b.admin.RulesNow, b.audit.Refused)
	} else {
		authorizer = unsecured{b}
	}
	return ops.Chain(api.Open(withOptions{b}),
		&translate.Interceptor{Self: b.cfg.ID, Version: b.cfg.Version, Refused: b.audit.Refused},
		b.tracer.Interceptor(),
		b.metrics.Interceptor(frontEnd),
		b.audit.Interceptor(),
		tenantLimits,
		b.quotas.Interceptor(),
		authorizer,
		named{},
	)
}

// named passes the caller to the operations that record it: as a queue's worker, as a push subscription's owner, or
// as the user who is charged for a producer ID or a coordinator's memory.
type named struct{}

func (named) Before(c *ops.Call) error {
	switch c.Op {
	case ops.Append, ops.AppendAsync, ops.AppendAnywhere:
		c.Arg.(*api.AppendRequest).User = c.Caller().Principal.Name
	case ops.ReceiveMessages:
		c.Arg.(*api.ReceiveRequest).Worker = c.Caller().String()
	case ops.ReceiveShared:
		c.Arg.(*api.SharedRequest).Worker = c.Caller().String()
	case ops.AlterGroup:
		c.Context = admin.WithCaller(c.Context, *c.Caller())
	case ops.JoinGroup, ops.SyncGroup, ops.JoinAndSync, ops.ConsumerHeartbeat, ops.CommitOffsets, ops.ResetOffsets,
		ops.InitTransactions, ops.AddPartitions, ops.AddGroup, ops.CommitTransactionOffsets, ops.EndTransaction,
		ops.AbortTransaction, ops.LeaveGroup, ops.DeleteGroup, ops.DeleteOffsets, streamsgroup.OpHeartbeat:
		c.Context = pool.WithUser(c.Context, c.Caller().Principal)
	}
	return nil
}

func (named) After(*ops.Call) {}

// guarded says that callers are kept to what they may do.
func (b *Broker) guarded() bool { return b.security != nil && b.cfg.TLSMode == secure.Require }

// authority returns nil unless the broker is guarded.
func (b *Broker) authority() ops.Authority {
	if !b.guarded() {
		return nil
	}
	return acl.Interceptor(b.admin.RulesNow, b.audit.Refused).(ops.Authority)
}

func (b *Broker) allowsWill(user, topic string) bool {
	if !b.guarded() {
		return true
	}
	if name, _, named := mqtt.SplitNamed(topic); named && b.route.Metadata.Latest().Level >= feature.MQTTCrossings {
		return b.admin.RulesNow().AllowsWillOnTopic(user, name)
	}
	return b.admin.RulesNow().AllowsWill(user, topic)
}

func (b *Broker) routesWill(user, key string) bool {
	return !b.guarded() || b.admin.RulesNow().RoutesWill(user, key)
}
