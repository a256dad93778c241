package grpcapi

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

type routingService struct{ pb.UnimplementedRoutingServer }

func routingOf(ctx context.Context) mqadmin.Admin { return mqadmin.Admin{Broker: brokerOf(ctx)} }

func routingStatus(err error) error {
	if mq.RefusalOf(err) != 0 {
		err = api.Errorf(api.CodeInvalidRequest, "%v", err)
	}
	return toStatus(err)
}

// validText keeps the bytes of one client from making a whole response invalid.
func validText(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

func (routingService) ListExchanges(ctx context.Context, req *pb.RoutingScope) (*pb.ListExchangesResponse, error) {
	d, err := routingOf(ctx).Topology(ctx, req.GetVhost())
	return &pb.ListExchangesResponse{Exchanges: mqadmin.Map(d.Exchanges, func(e mq.Exchange) *pb.Exchange {
		return &pb.Exchange{Vhost: e.Name.VHost, Name: e.Name.Name, Type: e.Type, Durable: e.Durable,
			AutoDelete: e.AutoDelete, Internal: e.Internal, Arguments: mqadmin.Table(e.Arguments).String()}
	})}, routingStatus(err)
}

func (routingService) ListBindings(ctx context.Context, req *pb.RoutingScope) (*pb.ListBindingsResponse, error) {
	d, err := routingOf(ctx).Topology(ctx, req.GetVhost())
	return &pb.ListBindingsResponse{Bindings: mqadmin.Map(d.Bindings, func(b mq.Binding) *pb.Binding {
		return &pb.Binding{Vhost: b.VHost, Source: b.Source, Destination: b.Destination, ToExchange: b.ToExchange,
			RoutingKey: validText(b.Key), Arguments: mqadmin.Table(b.Arguments).String()}
	})}, routingStatus(err)
}

func (routingService) ListRoutedQueues(
	ctx context.Context, req *pb.RoutingScope,
) (*pb.ListRoutedQueuesResponse, error) {
	list, err := routingOf(ctx).Queues(ctx, mq.Scope{VHost: req.GetVhost()})
	return &pb.ListRoutedQueuesResponse{Queues: mqadmin.Map(list, func(q mq.QueueStatus) *pb.RoutedQueue {
		out := &pb.RoutedQueue{Vhost: q.Name.VHost, Name: q.Name.Name, Topic: q.Topic, BrokerId: int32(q.Leader),
			Exclusive: q.Exclusive, AutoDelete: q.AutoDelete, Policy: q.Policy, Arguments: mqadmin.Table(q.Arguments).String(),
			Ready: q.Ready, Unacknowledged: q.Unacknowledged, Consumers: int64(len(q.Consumers))}
		if q.Down {
			out.Ready, out.Unacknowledged, out.Consumers = -1, -1, -1
		}
		return out
	})}, routingStatus(err)
}

func (routingService) ListConnections(ctx context.Context, req *pb.RoutingScope) (*pb.ListConnectionsResponse, error) {
	list, err := routingOf(ctx).Connections(ctx, req.GetVhost())
	return &pb.ListConnectionsResponse{Connections: mqadmin.Map(list, func(c mq.ConnectionInfo) *pb.QueueConnection {
		return &pb.QueueConnection{Vhost: c.VHost, Name: mqadmin.ConnectionName(c), User: validText(c.User),
			Client: validText(mqadmin.ClientName(c)), Protocol: c.Protocol, BrokerId: int32(c.Owner.Broker),
			Channels: int32(c.Channels), Tls: c.TLS, Blocked: c.Blocked, SinceMs: c.Since.UnixMilli()}
	})}, routingStatus(err)
}

func (routingService) ListConsumers(ctx context.Context, req *pb.RoutingScope) (*pb.ListConsumersResponse, error) {
	list, err := routingOf(ctx).Consumers(ctx, req.GetVhost())
	return &pb.ListConsumersResponse{Consumers: mqadmin.Map(list, func(c mqadmin.Consumer) *pb.QueueConsumer {
		return &pb.QueueConsumer{Vhost: c.Queue.VHost, Queue: c.Queue.Name, Tag: validText(c.Tag),
			Connection: mqadmin.ConnectionName(c.Connection), Channel: int32(c.Channel), Prefetch: int32(c.Prefetch),
			Priority: c.Priority, Active: c.Active, Exclusive: c.Exclusive, NoAck: c.NoAck}
	})}, routingStatus(err)
}

func (routingService) ExportDefinitions(
	ctx context.Context, req *pb.RoutingScope,
) (*pb.ExportDefinitionsResponse, error) {
	f, err := routingOf(ctx).Export(ctx, req.GetVhost())
	if err != nil {
		return nil, routingStatus(err)
	}
	text, err := json.Marshal(f)
	return &pb.ExportDefinitionsResponse{File: text}, toStatus(err)
}

func (routingService) ImportDefinitions(
	ctx context.Context, req *pb.ImportDefinitionsRequest,
) (*pb.ImportDefinitionsResponse, error) {
	r, err := routingOf(ctx).Import(ctx, req.GetFile(), req.GetVhost(), req.GetDryRun())
	return &pb.ImportDefinitionsResponse{Imported: r.Imported,
		Omitted: mqadmin.Map(r.Omitted, func(o mqadmin.Omission) *pb.OmittedDefinition {
			return &pb.OmittedDefinition{Kind: o.Kind, Vhost: o.VHost, Name: o.Name, Reason: validText(o.Reason)}
		})}, routingStatus(err)
}
