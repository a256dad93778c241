// Package mqadmin administers exchanges, queues, bindings and connections for all listeners, under the caller's ACLs.
// It also imports and exports RabbitMQ's definition files.
package mqadmin

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// Admin makes calls for one caller. Broker comes from an api.Access.
type Admin struct{ Broker api.Broker }

// retryTime bounds the retries of one call. It covers an election.
const retryTime = 10 * time.Second

// Retry is ops.Invoke for a call that can be repeated.
func Retry[T, A, R any](
	ctx context.Context, a Admin, op *ops.Op, method func(T, context.Context, A) (R, error), arg A,
) (R, error) {
	for end := time.Now().Add(retryTime); ; {
		result, err := ops.Invoke(ctx, a.Broker, op, method, arg)
		if code := api.CodeOf(err); !code.Retriable() || code == api.CodeShuttingDown || time.Now().After(end) {
			return result, err
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return result, err
		}
	}
}

// Topology lists the objects of a virtual host, or of all if vhost is empty.
func (a Admin) Topology(ctx context.Context, vhost string) (mq.Definitions, error) {
	d, err := Retry(ctx, a, mq.OpDescribeTopology, mq.Topology.DescribeTopology, mq.Scope{VHost: vhost})
	if err == nil && vhost != "" && len(d.VHosts) == 0 {
		err = mq.Refuse(mq.NotFound, "vhost '%s' not found", vhost)
	}
	return d, err
}

// Queues lists queues with their counts and consumers.
func (a Admin) Queues(ctx context.Context, s mq.Scope) ([]mq.QueueStatus, error) {
	return Retry(ctx, a, mq.OpQueueStatuses, mq.Topology.QueueStatuses, s)
}

// Connections lists connections in order of their names.
func (a Admin) Connections(ctx context.Context, vhost string) ([]mq.ConnectionInfo, error) {
	return a.connections(ctx, mq.Scope{VHost: vhost})
}

// ConnectionsWithChannels is Connections, and also fills in their OpenChannels.
func (a Admin) ConnectionsWithChannels(ctx context.Context, vhost string) ([]mq.ConnectionInfo, error) {
	return a.connections(ctx, mq.Scope{VHost: vhost, Channels: true})
}

func (a Admin) connections(ctx context.Context, s mq.Scope) ([]mq.ConnectionInfo, error) {
	list, err := Retry(ctx, a, mq.OpListConnections, mq.Topology.ListConnections, s)
	slices.SortFunc(list, func(x, y mq.ConnectionInfo) int {
		return cmp.Or(cmp.Compare(x.Peer, y.Peer), cmp.Compare(x.Local, y.Local))
	})
	return list, err
}

// ConnectionName is the name by which operators know a connection. It is empty for the zero value.
func ConnectionName(c mq.ConnectionInfo) string {
	if c.Peer == "" {
		return ""
	}
	return c.Peer + " -> " + c.Local
}

// ClientName is the name that a client gave its connection, or else that of its library.
func ClientName(c mq.ConnectionInfo) string {
	name, _ := c.ClientProperties["connection_name"].(string)
	product, _ := c.ClientProperties["product"].(string)
	return cmp.Or(name, product)
}

// Consumer is a consumer with its queue. Connection is the zero value if the caller may not see it.
type Consumer struct {
	mq.ConsumerInfo
	Queue      mq.Name
	Connection mq.ConnectionInfo
}

// Consumers lists the consumers of a virtual host, or of all if vhost is empty.
func (a Admin) Consumers(ctx context.Context, vhost string) ([]Consumer, error) {
	queues, err := a.Queues(ctx, mq.Scope{VHost: vhost})
	if err != nil {
		return nil, err
	}
	return a.ConsumersOf(ctx, vhost, queues...)
}

// ConsumersOf finds the connections of the consumers of some queues.
func (a Admin) ConsumersOf(ctx context.Context, vhost string, queues ...mq.QueueStatus) (out []Consumer, err error) {
	if !slices.ContainsFunc(queues, func(q mq.QueueStatus) bool { return len(q.Consumers) > 0 }) {
		return nil, nil
	}
	connections, err := a.Connections(ctx, vhost)
	byOwner := map[mq.Owner]mq.ConnectionInfo{}
	for _, c := range connections {
		byOwner[c.Owner] = c
	}
	for _, q := range queues {
		for _, c := range q.Consumers {
			out = append(out, Consumer{c, q.Name, byOwner[c.Owner]})
		}
	}
	return out, err
}

// Create creates an mq.VHost, mq.Policy, mq.Parameter, mq.Exchange, mq.QueueDefinition or mq.Binding, unless it exists
// as defined. It replaces the first three if they differ. A queue may also be given as an mq.DeclareQueue.
func (a Admin) Create(ctx context.Context, object any) (err error) {
	switch o := object.(type) {
	case mq.VHost:
		err = a.putVHost(ctx, o)
	case mq.Policy:
		_, err = Retry(ctx, a, mq.OpAlterPolicy, mq.Topology.AlterPolicy, mq.AlterPolicy{Policy: o})
	case mq.Parameter:
		_, err = Retry(ctx, a, mq.OpAlterParameter, mq.Topology.AlterParameter, mq.AlterParameter{Parameter: o})
	case mq.Exchange:
		_, err = Retry(ctx, a, mq.OpDeclareExchange, mq.Topology.DeclareExchange, mq.DeclareExchange{Exchange: o})
	case mq.QueueDefinition:
		_, err = Retry(ctx, a, mq.OpDeclareQueue, mq.Topology.DeclareQueue, mq.DeclareQueue{QueueDefinition: o})
	case mq.DeclareQueue:
		_, err = Retry(ctx, a, mq.OpDeclareQueue, mq.Topology.DeclareQueue, o)
	case mq.Binding:
		_, err = Retry(ctx, a, mq.OpAlterBinding, mq.Topology.AlterBinding, mq.AlterBinding{Binding: o})
	default:
		err = api.Errorf(api.CodeInternal, "a %T cannot be created", object)
	}
	return err
}

// Map converts a list. The result is never nil, so its JSON is an array.
func Map[T, R any](list []T, convert func(T) R) []R {
	out := make([]R, len(list))
	for i, item := range list {
		out[i] = convert(item)
	}
	return out
}
