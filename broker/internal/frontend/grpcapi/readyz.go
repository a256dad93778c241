package grpcapi

import (
	"context"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
)

// ReadyService is the service name for which Health/Check answers as /readyz does. NotReadyTrailer has the reason.
const ReadyService = "readyz"

// healthService adds ReadyService to the standard health service.
type healthService struct {
	healthpb.HealthServer
	server *Server
}

func (h healthService) Check(
	ctx context.Context, req *healthpb.HealthCheckRequest,
) (*healthpb.HealthCheckResponse, error) {
	if req.GetService() != ReadyService || h.server.caughtUp == nil {
		return h.HealthServer.Check(ctx, req)
	}
	resp := &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_SERVING}
	if err := h.server.caughtUp(); err != nil {
		resp.Status = healthpb.HealthCheckResponse_NOT_SERVING
		_ = grpc.SetTrailer(ctx, metadata.Pairs(NotReadyTrailer, err.Error()))
	}
	return resp, nil
}
