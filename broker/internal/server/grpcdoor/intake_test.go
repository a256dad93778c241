package grpcdoor

import (
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

type meteredConn struct {
	net.Conn
	sent *atomic.Int64
}

func (c meteredConn) Write(b []byte) (int, error) {
	c.sent.Add(int64(len(b)))
	return c.Conn.Write(b)
}

func TestIntakeLeavesMessagesWithClients(t *testing.T) {
	const budget, callers = 2 << 20, 8
	ctx, cancel := context.WithTimeout(t.Context(), 25*time.Second)
	defer cancel()
	front := server.NewServer(server.Config{
		Access: func(api.Caller) api.Broker { return nil }, Memory: server.NewBudget(budget), Plan: memlimit.For(64 << 20),
	})
	s := Handle(front, Config{Status: func(err error) error { return err }, MaxRequestBytes: budget})
	waiters := s.intake.waiters.Watch("waiters", front.Logger)
	service, large := health.NewServer(), &healthpb.HealthCheckRequest{Service: strings.Repeat("x", 1<<20)}
	service.SetServingStatus(large.Service, healthpb.HealthCheckResponse_SERVING)
	healthpb.RegisterHealthServer(s, service)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = front.Serve("TEST", l) }()
	defer front.Stop(ctx)
	var sent atomic.Int64
	conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(_ context.Context, addr string) (net.Conn, error) {
			c, err := net.Dial("tcp", addr)
			return meteredConn{c, &sent}, err
		}))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	check := func(req *healthpb.HealthCheckRequest, want codes.Code, opts ...grpc.CallOption) {
		if _, err := healthpb.NewHealthClient(conn).Check(ctx, req, opts...); status.Code(err) != want {
			t.Errorf("%d bytes: got %v, want %v", len(req.Service), err, want)
		}
	}

	front.Memory.TryAcquire(budget)
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() { check(large, codes.OK) })
	}
	for waiters().Used < callers && server.Pause(ctx, time.Millisecond) {
	}
	check(&healthpb.HealthCheckRequest{}, codes.OK)
	if n := sent.Load(); n > 1<<20 {
		t.Errorf("clients sent %d bytes to a server without memory", n)
	}
	front.Memory.Release(budget)
	wg.Wait()

	tooLarge := &healthpb.HealthCheckRequest{Service: strings.Repeat("x", budget)}
	check(large, codes.OK, grpc.UseCompressor(gzip.Name))
	check(tooLarge, codes.ResourceExhausted)
	check(tooLarge, codes.ResourceExhausted, grpc.UseCompressor(gzip.Name))
	for range 2 { // each takes all of the streams' budget, so the first must return it
		ctx, end := context.WithCancel(ctx)
		stream, err := healthpb.NewHealthClient(conn).Watch(ctx, large)
		if err == nil {
			_, err = stream.Recv()
		}
		if end(); err != nil {
			t.Error(err)
		}
	}
	if !front.Memory.TryAcquire(budget) {
		t.Error("memory leaked")
	}
}
