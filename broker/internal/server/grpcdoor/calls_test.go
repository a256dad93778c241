package grpcdoor

import (
	"context"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// A call takes one slot, and the slots divide the memory limit. The heap also has the client's side of each call.
func TestWorstCalls(t *testing.T) {
	const limit, calls = 64 << 20, 200
	plan := memlimit.For(limit)
	front := server.NewServer(server.Config{
		Access: func(api.Caller) api.Broker { return nil }, Memory: server.NewBudget(1 << 20), Plan: plan,
	})
	s := Handle(front, Config{Status: func(err error) error { return err }, MaxRequestBytes: 1 << 20})
	healthpb.RegisterHealthServer(s, health.NewServer())
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = front.Serve("TEST", l) }()
	defer front.Stop(t.Context())
	conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ctx = metadata.AppendToOutgoingContext(ctx, "padding", strings.Repeat("p", HeaderBytesMax-1024))
	request := &healthpb.HealthCheckRequest{Service: strings.Repeat("s", smallRequest-16)}
	pooltest.CheckCharge(t, func() (any, int64) {
		for range calls {
			stream, err := healthpb.NewHealthClient(conn).Watch(ctx, request)
			if err == nil {
				_, err = stream.Recv()
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		return conn, calls * limit / int64(plan.Calls)
	})
}
