package grpcapi

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

type mqttService struct{ pb.UnimplementedMQTTServer }

func (mqttService) ListMQTTSessions(
	ctx context.Context, req *pb.ListMQTTSessionsRequest,
) (*pb.ListMQTTSessionsResponse, error) {
	page, err := mqtt.ListSessions(ctx, brokerOf(ctx),
		mqtt.ListRequest{Prefix: req.GetPrefix(), After: req.GetPageToken(), OfflineMs: req.GetOfflineMs()})
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.ListMQTTSessionsResponse{NextPageToken: page.Next}
	for _, s := range page.Sessions {
		resp.Sessions = append(resp.Sessions, toMQTTSession(s))
	}
	return resp, nil
}

func (mqttService) DeleteMQTTSessions(
	ctx context.Context, req *pb.DeleteMQTTSessionsRequest,
) (*pb.DeleteMQTTSessionsResponse, error) {
	deleted, err := mqtt.DeleteSessions(ctx, brokerOf(ctx),
		mqtt.DeleteRequest{ClientIDs: req.GetClientIds(), OfflineMs: req.GetOfflineMs()})
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.DeleteMQTTSessionsResponse{Deleted: deleted}, nil
}

func (mqttService) DescribeMQTTSession(
	ctx context.Context, req *pb.DescribeMQTTSessionRequest,
) (*pb.DescribeMQTTSessionResponse, error) {
	d, err := mqtt.DescribeSession(ctx, brokerOf(ctx), req.GetClientId())
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.DescribeMQTTSessionResponse{Session: toMQTTSession(d.SessionInfo), Mirror: d.Mirror,
		MoreTopics: d.MoreTopics}
	for _, s := range d.Filters {
		resp.Subscriptions = append(resp.Subscriptions, &pb.MQTTSubscription{Filter: s.Filter, Qos: int32(s.QoS),
			NoLocal: s.NoLocal, RetainAsPublished: s.RetainAsPublished})
	}
	if w := d.Will; w.Topic != "" {
		resp.Will = &pb.MQTTWill{Topic: w.Topic, Qos: int32(w.QoS), Retain: w.Retain, DelaySeconds: w.Delay,
			PayloadBytes: w.Bytes}
	}
	for _, b := range d.Backlogs {
		resp.Backlogs = append(resp.Backlogs,
			&pb.MQTTBacklog{Topic: b.Topic, Messages: b.Messages, InFlight: b.InFlight, AgeMs: b.AgeMs})
	}
	return resp, nil
}

func (mqttService) ListMQTTRetained(
	ctx context.Context, req *pb.ListMQTTRetainedRequest,
) (*pb.ListMQTTRetainedResponse, error) {
	page, err := mqtt.ListRetained(ctx, brokerOf(ctx), req.GetFilter(), req.GetPageToken())
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.ListMQTTRetainedResponse{NextPageToken: page.Next}
	for _, m := range page.Messages {
		resp.Messages = append(resp.Messages, &pb.MQTTRetainedMessage{Topic: m.Topic, Payload: m.Payload,
			Qos: int32(m.QoS), ContentType: m.ContentType, ClientId: m.ClientID, PublishedMs: m.Time.UnixMilli(),
			ExpiresMs: m.ExpiresMs()})
	}
	return resp, nil
}

func (mqttService) DeleteMQTTRetained(
	ctx context.Context, req *pb.DeleteMQTTRetainedRequest,
) (*pb.DeleteMQTTRetainedResponse, error) {
	deleted, err := mqtt.DeleteRetained(ctx, brokerOf(ctx), req.GetTopic())
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.DeleteMQTTRetainedResponse{Deleted: deleted}, nil
}

func toMQTTSession(s mqtt.SessionInfo) *pb.MQTTSession {
	return &pb.MQTTSession{ClientId: s.ClientID, User: s.User, Connected: s.Connected, DisconnectedMs: s.DisconnectedMs,
		ExpirySeconds: s.Expiry, Subscriptions: s.Subscriptions, Unacknowledged: s.Unacknowledged, SizeBytes: s.Bytes}
}
