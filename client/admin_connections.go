package client

import (
	"context"
	"math"
	"time"

	"google.golang.org/grpc"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// TrafficCount is a total, and its rate over the last five to ten seconds.
type TrafficCount struct {
	Total     int64
	PerSecond float64
}

// ClientConnection is a client's connection to one broker, in any protocol.
type ClientConnection struct {
	ID        string
	Broker    int32
	Protocol  string
	Listener  string
	WebSocket bool
	// User is empty for an unauthenticated client. ClientID and Software are what the client says about itself.
	User, ClientID, Software string
	// Address is the client's host and port.
	Address string
	// Closed is zero while the connection is open. Clients of gRPC and HTTP stay listed for five minutes afterwards.
	Since, Closed time.Time
	// Shared says that several users have sent requests on the connection. It is then listed once for each.
	Shared bool
	// BytesIn is what the broker has received, and BytesOut what it has sent.
	BytesIn, BytesOut TrafficCount
	// Encryption is "tls" or "none". It is empty if that is unknown: the client has not completed a handshake or sent
	// anything else, or a broker of an older release has reported or forwarded the entry.
	Encryption string
}

// ClientConnectionFilter selects the connections that match all fields that are set.
type ClientConnectionFilter struct {
	// ID, Protocol and User must match exactly. Address is a host, or a host with a port.
	ID, Protocol, User, Address string
	Brokers                     []int32
	// Find is a text in the user, client ID, software or address, in any case.
	Find string
	// Order is "traffic", which is the default, "newest" or "oldest".
	Order string
	// Limit is the number of connections to return: 100 by default, and at most 5,000.
	Limit int
}

// ClientConnectionList is the first connections that match a filter.
type ClientConnectionList struct {
	Connections []ClientConnection
	// Matched counts all that match, and Protocols the same by protocol.
	Matched   int64
	Protocols map[string]int64
	// MissingBrokers did not answer.
	MissingBrokers []int32
}

// ListClientConnections lists the connections of all protocols at all brokers. It needs DESCRIBE on the cluster.
func (a *Admin) ListClientConnections(ctx context.Context, f ClientConnectionFilter) (ClientConnectionList, error) {
	req := &pb.ListClientConnectionsRequest{Id: f.ID, Protocol: f.Protocol, User: f.User, Address: f.Address,
		Brokers: f.Brokers, Find: f.Find, Order: f.Order, Limit: listLimit(f.Limit)}
	r, err := admin(ctx, a, "ListClientConnections", req,
		func(cn *conn, ctx context.Context, q *pb.ListClientConnectionsRequest) (*pb.ListClientConnectionsResponse, error) {
			return pb.NewConnectionsClient(cn.cc).ListClientConnections(ctx, q)
		})
	list := ClientConnectionList{Matched: r.GetMatched(), Protocols: r.GetProtocols(),
		MissingBrokers: r.GetMissingBrokers()}
	for _, c := range r.GetConnections() {
		list.Connections = append(list.Connections, fromClientConnection(c))
	}
	return list, err
}

// CloseClientConnection disconnects a client, and returns the connection as it was. The reason is for the audit log,
// and for the client if its protocol can carry one. It needs ALTER on the cluster, and fails with CodeInvalidRequest if
// the connection is not open. It does not repeat an attempt that got no answer: ErrOutcomeUnknown.
func (a *Admin) CloseClientConnection(ctx context.Context, id, reason string) (ClientConnection, error) {
	var closed *pb.ClientConnection
	err := a.client.callOnce(ctx, "CloseClientConnection",
		func(ctx context.Context, cn *conn, once grpc.CallOption) (err error) {
			closed, err = pb.NewConnectionsClient(cn.cc).CloseClientConnection(ctx,
				&pb.CloseClientConnectionRequest{Id: id, Reason: reason}, once)
			return err
		})
	if err != nil {
		return ClientConnection{}, err
	}
	return fromClientConnection(closed), nil
}

func fromClientConnection(c *pb.ClientConnection) ClientConnection {
	out := ClientConnection{ID: c.GetId(), Broker: c.GetBroker(), Protocol: c.GetProtocol(), Listener: c.GetListener(),
		WebSocket: c.GetWebsocket(), User: c.GetUser(), ClientID: c.GetClientId(), Software: c.GetSoftware(),
		Address: c.GetAddress(), Since: time.UnixMilli(c.GetSinceMs()), Shared: c.GetShared(), Encryption: c.GetEncryption(),
		BytesIn: fromTrafficCount(c.GetBytesIn()), BytesOut: fromTrafficCount(c.GetBytesOut())}
	if ms := c.GetClosedMs(); ms != 0 {
		out.Closed = time.UnixMilli(ms)
	}
	return out
}

func fromTrafficCount(t *pb.TrafficCount) TrafficCount {
	return TrafficCount{Total: t.GetTotal(), PerSecond: t.GetPerSecond()}
}

func listLimit(limit int) int32 { return int32(min(max(limit, 0), math.MaxInt32)) }

// TopicProducer is a client that has written to a topic in the last hour, in any protocol.
type TopicProducer struct {
	Protocol string
	// User and Host are empty for a caller without DESCRIBE on the cluster.
	User, Host string
	ClientID   string
	// Exchange is the exchange that the client published to, unless that is the default exchange.
	Exchange string
	// Others marks the sum of the protocol's producers for which the brokers had no room. It names no client.
	Others          bool
	LastWrite       time.Time
	Messages, Bytes TrafficCount
}

// TopicProducerList has the busiest producers first.
type TopicProducerList struct {
	Producers []TopicProducer
	// Omitted counts the producers beyond the limit.
	Omitted int64
	// MissingBrokers did not answer.
	MissingBrokers []int32
}

// ListTopicProducers returns up to limit producers of a topic: 100 if limit is 0, and at most 5,000. It needs READ on
// the topic, or DESCRIBE on both the topic and the cluster.
func (a *Admin) ListTopicProducers(ctx context.Context, topic string, limit int) (TopicProducerList, error) {
	r, err := admin(ctx, a, "ListTopicProducers", &pb.ListTopicProducersRequest{Topic: topic, Limit: listLimit(limit)},
		func(cn *conn, ctx context.Context, q *pb.ListTopicProducersRequest) (*pb.ListTopicProducersResponse, error) {
			return pb.NewConnectionsClient(cn.cc).ListTopicProducers(ctx, q)
		})
	list := TopicProducerList{Omitted: r.GetOmitted(), MissingBrokers: r.GetMissingBrokers()}
	for _, p := range r.GetProducers() {
		list.Producers = append(list.Producers, TopicProducer{Protocol: p.Protocol, User: p.User, Host: p.Host,
			ClientID: p.ClientId, Exchange: p.Exchange, Others: p.Others, LastWrite: time.UnixMilli(p.LastWriteMs),
			Messages: fromTrafficCount(p.Messages), Bytes: fromTrafficCount(p.Bytes)})
	}
	return list, err
}
