package main

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// drainingCluster drains broker 2. The first status comes from a broker that has just started, and lists nobody.
type drainingCluster struct {
	pb.UnimplementedClusterServer
	forgotten bool // broker 2 is gone by the time of that status
	statuses  atomic.Int32
}

func (c *drainingCluster) Decommission(context.Context, *pb.DecommissionRequest) (*pb.DecommissionResponse, error) {
	if c.forgotten && c.statuses.Load() > 0 {
		s, _ := status.New(codes.NotFound, "there is no broker 2").WithDetails(
			&pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_UNKNOWN_BROKER})
		return nil, s.Err()
	}
	return &pb.DecommissionResponse{ReplicasToMove: 1}, nil
}

func (c *drainingCluster) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	if c.statuses.Add(1) == 1 {
		return &pb.StatusResponse{}, nil
	}
	return &pb.StatusResponse{Brokers: []*pb.BrokerStatus{{BrokerId: 2, State: pb.BrokerState_BROKER_STATE_DRAINED}}}, nil
}

// TestDrainedIsNotGuessed: a broker that a status leaves out may still have replicas.
func TestDrainedIsNotGuessed(t *testing.T) {
	for forgotten, want := range map[bool]int32{false: 2, true: 1} {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		c, server := &drainingCluster{forgotten: forgotten}, grpc.NewServer()
		pb.RegisterClusterServer(server, c)
		go func() { _ = server.Serve(ln) }()
		r := runCLI(t, "", "cluster", "decommission", "2", "--wait", "--brokers", ln.Addr().String())
		server.Stop()
		if got := c.statuses.Load(); r.code != 0 || got != want {
			t.Errorf("forgotten: %t; after %d statuses, want %d: %+v", forgotten, got, want, r)
		}
	}
}
