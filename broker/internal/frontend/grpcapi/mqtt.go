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
		resp.Sessions = append(resp.Sessions, &pb.MQTTSession{ClientId: s.ClientID, User: s.User, Connected: s.Connected,
			DisconnectedMs: s.DisconnectedMs, ExpirySeconds: s.Expiry, Subscriptions: s.Subscriptions,
			Unacknowledged: s.Unacknowledged, SizeBytes: s.Bytes})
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
