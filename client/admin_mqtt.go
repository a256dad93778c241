package client

import (
	"context"
	"math"
	"slices"
	"time"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// mqttSessionsPerCall is how many sessions a broker deletes in one call.
const mqttSessionsPerCall = 1000

// MQTTSession describes what the cluster stores for an MQTT client ID.
type MQTTSession struct {
	ClientID string
	// User is empty on a cluster without authentication.
	User      string
	Connected bool
	// Disconnected is when the last connection ended. It is zero while the client is connected.
	Disconnected time.Time
	// Expiry is how long the client has asked the session to outlast its connection. It is negative for no limit.
	Expiry time.Duration
	// Subscriptions and Unacknowledged count stored subscriptions and deliveries. With an Expiry of 0, only shared
	// subscriptions are stored.
	Subscriptions, Unacknowledged int
	// Bytes is what the session takes of its tenant's budget.
	Bytes int64
}

// MQTTSessionFilter selects sessions. The zero value selects all.
type MQTTSessionFilter struct {
	// Prefix is what the client ID begins with.
	Prefix string
	// OfflineFor, if positive, is how long a session must have had no connection.
	OfflineFor time.Duration
}

// offlineMillis never rounds to 0, which would also select connected sessions.
func offlineMillis(d time.Duration) int64 {
	switch {
	case d > 0:
		return max(d.Milliseconds(), 1)
	case d < 0:
		return -1
	}
	return 0
}

// ListMQTTSessions returns sessions of the caller's tenant, sorted by client ID.
func (a *Admin) ListMQTTSessions(ctx context.Context, filter MQTTSessionFilter) (out []MQTTSession, _ error) {
	req := &pb.ListMQTTSessionsRequest{Prefix: filter.Prefix, OfflineMs: offlineMillis(filter.OfflineFor)}
	for {
		r, err := admin(ctx, a, "ListMQTTSessions", req,
			func(cn *conn, ctx context.Context, q *pb.ListMQTTSessionsRequest) (*pb.ListMQTTSessionsResponse, error) {
				return pb.NewMQTTClient(cn.cc).ListMQTTSessions(ctx, q)
			})
		if err != nil {
			return nil, err
		}
		for _, s := range r.Sessions {
			out = append(out, mqttSessionFrom(s))
		}
		if r.NextPageToken == "" {
			return out, nil
		}
		req.PageToken = r.NextPageToken
	}
}

func mqttSessionFrom(s *pb.MQTTSession) MQTTSession {
	out := MQTTSession{ClientID: s.ClientId, User: s.User, Connected: s.Connected, Expiry: -1,
		Subscriptions: int(s.Subscriptions), Unacknowledged: int(s.Unacknowledged), Bytes: s.SizeBytes}
	if !s.Connected {
		out.Disconnected = time.UnixMilli(s.DisconnectedMs)
	}
	if s.ExpirySeconds != math.MaxUint32 {
		out.Expiry = time.Duration(s.ExpirySeconds) * time.Second
	}
	return out
}

// DeleteMQTTSessions deletes sessions with their subscriptions and backlogs, disconnects their clients, and publishes
// their wills. If offlineFor is positive, it spares the sessions that had a connection within that time.
//
// It returns the client IDs whose sessions it has deleted, also with an error. If a response is lost and the call is
// retried, the sessions that the first attempt deleted are missing from the result.
func (a *Admin) DeleteMQTTSessions(
	ctx context.Context, clientIDs []string, offlineFor time.Duration,
) (deleted []string, _ error) {
	for chunk := range slices.Chunk(clientIDs, mqttSessionsPerCall) {
		req := &pb.DeleteMQTTSessionsRequest{ClientIds: chunk, OfflineMs: offlineMillis(offlineFor)}
		r, err := admin(ctx, a, "DeleteMQTTSessions", req,
			func(cn *conn, ctx context.Context, q *pb.DeleteMQTTSessionsRequest) (*pb.DeleteMQTTSessionsResponse, error) {
				return pb.NewMQTTClient(cn.cc).DeleteMQTTSessions(ctx, q)
			})
		if err != nil {
			return deleted, err
		}
		deleted = append(deleted, r.Deleted...)
	}
	return deleted, nil
}
