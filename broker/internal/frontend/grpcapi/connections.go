package grpcapi

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/clients"
	"github.com/flotilla-log/flotilla/broker/rate"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

type connectionsService struct {
	pb.UnimplementedConnectionsServer
}

func (connectionsService) ListClientConnections(
	ctx context.Context, req *pb.ListClientConnectionsRequest,
) (*pb.ListClientConnectionsResponse, error) {
	filter := clients.ListRequest{ID: req.GetId(), Protocol: req.GetProtocol(), User: req.GetUser(),
		Address: req.GetAddress(), Find: req.GetFind(), Order: clients.Order(req.GetOrder()), Limit: int(req.GetLimit())}
	for _, id := range req.GetBrokers() {
		filter.Brokers = append(filter.Brokers, api.BrokerID(id))
	}
	list, err := clients.ListConnections(ctx, brokerOf(ctx), filter)
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.ListClientConnectionsResponse{Matched: int64(list.Matched), Protocols: map[string]int64{},
		MissingBrokers: silentBrokers(list.Missing)}
	for i := range list.Connections {
		resp.Connections = append(resp.Connections, toClientConnection(&list.Connections[i]))
	}
	for _, p := range list.Protocols {
		resp.Protocols[p.Protocol] = int64(p.Connections)
	}
	return resp, nil
}

func (connectionsService) CloseClientConnection(
	ctx context.Context, req *pb.CloseClientConnectionRequest,
) (*pb.ClientConnection, error) {
	closed, err := clients.CloseConnection(ctx, brokerOf(ctx),
		clients.CloseRequest{ID: req.GetId(), Reason: req.GetReason()})
	if err != nil {
		return nil, toStatus(err)
	}
	return toClientConnection(&closed), nil
}

func (connectionsService) ListTopicProducers(
	ctx context.Context, req *pb.ListTopicProducersRequest,
) (*pb.ListTopicProducersResponse, error) {
	list, err := clients.ProducersOf(ctx, brokerOf(ctx),
		clients.ProducersRequest{Topic: req.GetTopic(), Limit: int(req.GetLimit())})
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.ListTopicProducersResponse{Omitted: int64(list.Omitted), MissingBrokers: silentBrokers(list.Missing)}
	for _, p := range list.Producers {
		resp.Producers = append(resp.Producers, &pb.TopicProducer{Protocol: p.Protocol, User: p.User, Host: p.Host,
			ClientId: p.ClientID, Exchange: p.Exchange, Others: p.Others, LastWriteMs: p.LastWriteMs,
			Messages: toTrafficCount(p.Messages), Bytes: toTrafficCount(p.Bytes)})
	}
	return resp, nil
}

func toClientConnection(c *clients.Connection) *pb.ClientConnection {
	return &pb.ClientConnection{Id: c.ID, Broker: int32(c.Broker), Protocol: c.Protocol, Listener: c.Listener,
		Websocket: c.WebSocket, User: c.User, ClientId: c.ClientID, Software: c.Software, Address: c.Address,
		SinceMs: c.SinceMs, ClosedMs: c.ClosedMs, Shared: c.Shared, BytesIn: toTrafficCount(c.BytesIn),
		BytesOut: toTrafficCount(c.BytesOut), Encryption: c.Encryption}
}

func toTrafficCount(r rate.Reading) *pb.TrafficCount {
	return &pb.TrafficCount{Total: r.Total, PerSecond: r.PerSecond}
}

func silentBrokers(missing []api.BrokerID) (ids []int32) {
	for _, id := range missing {
		ids = append(ids, int32(id))
	}
	return ids
}
