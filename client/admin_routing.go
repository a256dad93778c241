package client

import (
	"context"
	"encoding/json"
	"time"

	"google.golang.org/grpc"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// routing runs one call of the Routing service against any broker.
func routing[Q, R any](
	ctx context.Context, a *Admin, op string,
	method func(pb.RoutingClient, context.Context, Q, ...grpc.CallOption) (R, error), q Q,
) (R, error) {
	return admin(ctx, a, op, q,
		func(cn *conn, ctx context.Context, q Q) (R, error) { return method(pb.NewRoutingClient(cn.cc), ctx, q) })
}

// Exchange routes messages to queues and other exchanges.
type Exchange struct {
	VHost      string          `json:"vhost"`
	Name       string          `json:"name"`
	Type       string          `json:"type"`
	Durable    bool            `json:"durable"`
	AutoDelete bool            `json:"autoDelete"`
	Internal   bool            `json:"internal"`
	Arguments  json.RawMessage `json:"arguments,omitempty"` // a JSON object, or empty
}

// ListExchanges lists exchanges, including the predeclared ones. An empty vhost selects all.
func (a *Admin) ListExchanges(ctx context.Context, vhost string) (out []Exchange, err error) {
	r, err := routing(ctx, a, "ListExchanges", pb.RoutingClient.ListExchanges, &pb.RoutingScope{Vhost: vhost})
	for _, x := range r.GetExchanges() {
		out = append(out, Exchange{VHost: x.Vhost, Name: x.Name, Type: x.Type, Durable: x.Durable,
			AutoDelete: x.AutoDelete, Internal: x.Internal, Arguments: []byte(x.Arguments)})
	}
	return out, err
}

// Binding connects an exchange to a queue or to another exchange.
type Binding struct {
	VHost       string          `json:"vhost"`
	Source      string          `json:"source"`
	Destination string          `json:"destination"`
	ToExchange  bool            `json:"toExchange"`
	RoutingKey  string          `json:"routingKey"`
	Arguments   json.RawMessage `json:"arguments,omitempty"` // a JSON object, or empty
}

// ListBindings lists bindings, except those of the default exchange. An empty vhost selects all.
func (a *Admin) ListBindings(ctx context.Context, vhost string) (out []Binding, err error) {
	r, err := routing(ctx, a, "ListBindings", pb.RoutingClient.ListBindings, &pb.RoutingScope{Vhost: vhost})
	for _, x := range r.GetBindings() {
		out = append(out, Binding{VHost: x.Vhost, Source: x.Source, Destination: x.Destination, ToExchange: x.ToExchange,
			RoutingKey: x.RoutingKey, Arguments: []byte(x.Arguments)})
	}
	return out, err
}

// RoutedQueue is a queue in a virtual host. Its counts are -1 if its broker did not answer.
type RoutedQueue struct {
	VHost          string          `json:"vhost"`
	Name           string          `json:"name"`
	Topic          string          `json:"topic"` // empty for a volatile queue
	Broker         int32           `json:"broker"`
	Exclusive      bool            `json:"exclusive"`
	AutoDelete     bool            `json:"autoDelete"`
	Policy         string          `json:"policy"`
	Arguments      json.RawMessage `json:"arguments,omitempty"` // a JSON object, or empty
	Ready          int64           `json:"ready"`
	Unacknowledged int64           `json:"unacknowledged"`
	Consumers      int64           `json:"consumers"`
}

// ListRoutedQueues lists the queues of virtual hosts, including volatile ones. An empty vhost selects all.
func (a *Admin) ListRoutedQueues(ctx context.Context, vhost string) (out []RoutedQueue, err error) {
	r, err := routing(ctx, a, "ListRoutedQueues", pb.RoutingClient.ListRoutedQueues, &pb.RoutingScope{Vhost: vhost})
	for _, x := range r.GetQueues() {
		out = append(out, RoutedQueue{VHost: x.Vhost, Name: x.Name, Topic: x.Topic, Broker: x.BrokerId,
			Exclusive: x.Exclusive, AutoDelete: x.AutoDelete, Policy: x.Policy, Arguments: []byte(x.Arguments),
			Ready: x.Ready, Unacknowledged: x.Unacknowledged, Consumers: x.Consumers})
	}
	return out, err
}

// QueueConnection is a client's connection to a virtual host.
type QueueConnection struct {
	VHost    string    `json:"vhost"`
	Name     string    `json:"name"`
	User     string    `json:"user"`
	Client   string    `json:"client"` // the name that the client gave, or its library
	Protocol string    `json:"protocol"`
	Broker   int32     `json:"broker"`
	Channels int32     `json:"channels"`
	TLS      bool      `json:"tls"`
	Blocked  bool      `json:"blocked"`
	Since    time.Time `json:"since"`
}

// ListConnections lists the AMQP connections of all brokers. An empty vhost selects all.
func (a *Admin) ListConnections(ctx context.Context, vhost string) (out []QueueConnection, err error) {
	r, err := routing(ctx, a, "ListConnections", pb.RoutingClient.ListConnections, &pb.RoutingScope{Vhost: vhost})
	for _, x := range r.GetConnections() {
		out = append(out, QueueConnection{VHost: x.Vhost, Name: x.Name, User: x.User, Client: x.Client,
			Protocol: x.Protocol, Broker: x.BrokerId, Channels: x.Channels, TLS: x.Tls,
			Blocked: x.Blocked, Since: time.UnixMilli(x.SinceMs)})
	}
	return out, err
}

// QueueConsumer is a consumer that is registered with a queue.
type QueueConsumer struct {
	VHost      string `json:"vhost"`
	Queue      string `json:"queue"`
	Tag        string `json:"tag"`
	Connection string `json:"connection"` // empty if the caller may not see it
	Channel    int32  `json:"channel"`
	Prefetch   int32  `json:"prefetch"`
	Priority   int32  `json:"priority"`
	Active     bool   `json:"active"` // false while it waits behind a single active consumer
	Exclusive  bool   `json:"exclusive"`
	NoAck      bool   `json:"noAck"`
}

// ListConsumers lists the consumers of AMQP connections. An empty vhost selects all.
func (a *Admin) ListConsumers(ctx context.Context, vhost string) (out []QueueConsumer, err error) {
	r, err := routing(ctx, a, "ListConsumers", pb.RoutingClient.ListConsumers, &pb.RoutingScope{Vhost: vhost})
	for _, x := range r.GetConsumers() {
		out = append(out, QueueConsumer{VHost: x.Vhost, Queue: x.Queue, Tag: x.Tag, Connection: x.Connection,
			Channel: x.Channel, Prefetch: x.Prefetch, Priority: x.Priority, Active: x.Active,
			Exclusive: x.Exclusive, NoAck: x.NoAck})
	}
	return out, err
}
