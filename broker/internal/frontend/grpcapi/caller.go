package grpcapi

import (
	"context"

	"google.golang.org/grpc"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/grpcdoor"
)

// brokerOf returns the broker with the permissions of whoever makes this call. Handlers have no other way to the
// broker.
func brokerOf(ctx context.Context) api.Broker { return grpcdoor.BrokerOf(ctx) }

func (s *Server) admitUnary(
	ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler,
) (any, error) {
	ctx, session, err := s.door.Admit(ctx, info.FullMethod)
	if err != nil {
		return nil, err
	}
	return throttled(ctx, info.FullMethod, func() (any, error) {
		if usageOf(info.FullMethod) == api.UsesFetch {
			return s.door.Waiting(ctx, session, req, handle)
		}
		return handle(ctx, req)
	})
}
