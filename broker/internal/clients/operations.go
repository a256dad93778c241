package clients

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Operations is what the broker implements behind its interceptors. The lists succeed even if some brokers do not
// answer, as those of an older release do not.
type Operations interface {
	ListClientConnections(context.Context, ListRequest) (List, error)
	// CloseClientConnection returns the connection as it was. The error has api.CodeInvalidRequest if it is not open.
	CloseClientConnection(context.Context, CloseRequest) (Connection, error)
	ListProducers(context.Context, ProducersRequest) (Producers, error)
}

// The operations on connections see the caller's tenant, or all tenants if the caller is an operator.
var (
	OpListConnections = ops.Declare(Operations.ListClientConnections, &ops.Op{Name: "ListClientConnections",
		Resource: api.ResourceCluster, Permission: api.OpDescribe, Narrow: noteOperator, Tenant: ops.InContext})
	OpCloseConnection = ops.Declare(Operations.CloseClientConnection, &ops.Op{Name: "CloseClientConnection",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Narrow: noteOperator, Tenant: ops.InContext,
		Audited: true, Audit: auditClose})
	OpListProducers = ops.Declare(Operations.ListProducers, &ops.Op{Name: "ListProducers",
		Resource: api.ResourceTopic, Permission: api.OpRead, Authorize: authorizeProducers, Hide: hideIdentities,
		Tenant: ops.InArg})
)

// ListConnections lists connections for b's caller.
func ListConnections(ctx context.Context, b api.Broker, req ListRequest) (List, error) {
	return ops.Invoke(ctx, b, OpListConnections, Operations.ListClientConnections, req)
}

// CloseConnection closes a connection for b's caller.
func CloseConnection(ctx context.Context, b api.Broker, req CloseRequest) (Connection, error) {
	return ops.Invoke(ctx, b, OpCloseConnection, Operations.CloseClientConnection, req)
}

// ProducersOf lists the producers of a topic for b's caller.
func ProducersOf(ctx context.Context, b api.Broker, req ProducersRequest) (Producers, error) {
	return ops.Invoke(ctx, b, OpListProducers, Operations.ListProducers, req)
}

// Scope is the connections that a caller may see and close.
type Scope struct {
	Tenant     tenancy.Key
	AllTenants bool
	// OnlyUsers leaves out the clients that have not logged in, because they may belong to any tenant.
	OnlyUsers bool
}

// operatorKey has whether the caller is an operator. It is missing on a cluster without ACLs.
type operatorKey struct{}

// ScopeOf returns the scope of a call that has passed the interceptors.
func ScopeOf(ctx context.Context) Scope {
	operator, secured := ctx.Value(operatorKey{}).(bool)
	return Scope{Tenant: tenancy.FromContext(ctx), AllTenants: operator, OnlyUsers: secured && !operator}
}

func noteOperator(g ops.Guard) {
	g.Context = context.WithValue(g.Context, operatorKey{}, g.Rules().IsOperator(g.Who))
}

// authorizeProducers needs Read on the topic, as Kafka's DescribeProducers does. A caller who sees all connections
// anyway needs only Describe.
func authorizeProducers(g ops.Guard) error {
	if g.MayOnCluster(api.OpDescribe) {
		return g.Topic(api.OpDescribe, g.Arg.(*ProducersRequest).Topic)
	}
	return g.CheckTarget()
}

// hideIdentities keeps the names and addresses of users from a mere consumer of the topic, and from other tenants.
func hideIdentities(g ops.Guard) {
	seesUsers, operator := g.MayOnCluster(api.OpDescribe), g.Rules().IsOperator(g.Who)
	list := g.Result.(*Producers).Producers
	for i := range list {
		p := &list[i]
		foreign := p.Tenant != g.Tenant() && !operator
		if foreign {
			p.ClientID = ""
		}
		if foreign || !seesUsers {
			p.User, p.Host = "", ""
		}
	}
}

func auditClose(c *ops.Call) ops.Event {
	req := c.Arg.(*CloseRequest)
	details := ops.Details{"reason": ops.Clip(req.Reason)}
	if closed := c.Result.(*Connection); c.Err == nil {
		details["protocol"], details["user"] = closed.Protocol, closed.User
		details["client_id"], details["address"] = closed.ClientID, closed.Address
	}
	return ops.Event{On: ops.On("connection", req.ID), Details: details}
}
