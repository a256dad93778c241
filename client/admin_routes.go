package client

import (
	"context"
	"encoding/json"
	"time"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// RoutePreview says where a message would go. It lacks what the caller may not describe.
type RoutePreview struct {
	// Hops are in breadth-first order.
	Hops        []RouteHop
	Targets     []RouteTarget
	Subscribers []RouteSubscriber
	// Notes are whole sentences.
	Notes []string
}

// RouteHop is one step of a message from an exchange or an MQTT topic.
type RouteHop struct {
	From string
	// Via is one of binding, alternate and bridge. Key is a binding's key, or the routing key that the bridge sets.
	Via, Key string
	// ToKind is one of exchange, queue and mqtt-topic.
	ToKind, To string
}

// RouteTarget is a place that would store a message.
type RouteTarget struct {
	// Queue is empty unless an exchange routes the message there. Topic is empty for a volatile queue.
	Queue, Topic string
	// Partition is -1 for a volatile queue, and if it depends on the publisher.
	Partition int32
	Delay     time.Duration
}

// RouteSubscriber is an MQTT subscription that matches a message. ClientID is empty for a shared subscription.
type RouteSubscriber struct {
	ClientID, Filter string
	Connected        bool
}

// PreviewExchange routes a message through an exchange without publishing it. The empty vhost is the default one, and
// headers is a JSON object or nil.
func (a *Admin) PreviewExchange(
	ctx context.Context, vhost, exchange, routingKey string, headers json.RawMessage,
) (RoutePreview, error) {
	return a.previewRoute(ctx, &pb.PreviewRouteRequest{To: &pb.PreviewRouteRequest_Exchange{Exchange: exchange},
		Key: []byte(routingKey), Vhost: vhost, HeadersJson: string(headers)})
}

// PreviewMQTT routes a message with an MQTT topic without publishing it.
func (a *Admin) PreviewMQTT(ctx context.Context, topic string) (RoutePreview, error) {
	return a.previewRoute(ctx, &pb.PreviewRouteRequest{To: &pb.PreviewRouteRequest_MqttTopic{MqttTopic: topic}})
}

// PreviewKey finds the partition that the broker chooses for a key.
func (a *Admin) PreviewKey(ctx context.Context, topic string, key []byte) (RoutePreview, error) {
	return a.previewRoute(ctx, &pb.PreviewRouteRequest{To: &pb.PreviewRouteRequest_Topic{Topic: topic}, Key: key})
}

func (a *Admin) previewRoute(ctx context.Context, req *pb.PreviewRouteRequest) (RoutePreview, error) {
	r, err := admin(ctx, a, "PreviewRoute", req,
		func(cn *conn, ctx context.Context, q *pb.PreviewRouteRequest) (*pb.PreviewRouteResponse, error) {
			return pb.NewTracesClient(cn.cc).PreviewRoute(ctx, q)
		})
	p := RoutePreview{Notes: r.GetNotes()}
	for _, h := range r.GetHops() {
		p.Hops = append(p.Hops, RouteHop{From: h.From, Via: h.Via, Key: h.Key, ToKind: h.ToKind, To: h.To})
	}
	for _, t := range r.GetTargets() {
		p.Targets = append(p.Targets, RouteTarget{Queue: t.Queue, Topic: t.Topic, Partition: t.Partition,
			Delay: time.Duration(t.DelayMs) * time.Millisecond})
	}
	for _, s := range r.GetSubscribers() {
		p.Subscribers = append(p.Subscribers,
			RouteSubscriber{ClientID: s.ClientId, Filter: s.Filter, Connected: s.Connected})
	}
	return p, err
}
