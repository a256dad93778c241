package grpcapi

import (
	"context"
	"strconv"
	"strings"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server/grpcdoor"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// Trailers of a health check that a broker answers before its metadata is current.
const (
	// BrokerIDTrailer holds the broker's ID in decimal.
	BrokerIDTrailer = "flotilla-broker-id"
	// NotReadyTrailer says what the broker waits for.
	NotReadyTrailer = "flotilla-not-ready"
)

// admitStarting implements grpcdoor.Door.Starting. Health checks and diagnostics pass a closed gate, so that operators
// can find out why it is closed. So does a recovery, which may be the only way to open it.
func (s *Server) admitStarting(ctx context.Context, method string, who api.Principal) error {
	gate := s.front.Gate
	if method == healthpb.Health_Check_FullMethodName {
		_ = grpc.SetTrailer(ctx, metadata.Pairs(BrokerIDTrailer, strconv.Itoa(int(gate.ID)), NotReadyTrailer, gate.Reason()))
	}
	if strings.HasPrefix(method, grpcdoor.HealthService) ||
		method == pb.Recovery_Recover_FullMethodName || // its own check needs no metadata
		method == pb.Cluster_Diagnose_FullMethodName && gate.Operator(who) {
		return nil
	}
	return refusalOf(method, gate.Admit(ctx))
}

// diverted implements grpcdoor.Door.Diverted. A sick broker still answers the calls by which operators find the cause
// and recover the cluster.
func (s *Server) diverted(method string) error {
	err := s.front.Diverted(nil)
	if err == nil || strings.HasPrefix(method, grpcdoor.HealthService) {
		return nil
	}
	switch method {
	case pb.Cluster_Status_FullMethodName, pb.Cluster_Diagnose_FullMethodName, pb.Recovery_Recover_FullMethodName:
		return nil
	}
	return refusalOf(method, err)
}

// refusalOf gives a refusal the code that sends the callers of a method to another broker.
func refusalOf(method string, err error) error {
	service, _, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	if err != nil && (service == pb.Groups_ServiceDesc.ServiceName || service == pb.Transactions_ServiceDesc.ServiceName) {
		return api.Errorf(api.CodeCoordinatorNotAvailable, "%v", err) // makes clients look up the coordinator again
	}
	return err
}
