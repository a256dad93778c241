package client

// A host that freezes or loses power closes no connection, and gRPC's keepalive cannot ping more often than every 10 s.
// The pool therefore watches each connection on which calls wait:
//
//  1. If the broker has sent nothing for livenessInterval, the pool sends it a health check. Any answer will do.
//  2. If that takes another interval, the pool opens a second connection. The check may only be queued behind large
//     requests, so a broker that accepts or refuses this connection keeps its calls.
//  3. If both stay unanswered for redialTimeout, the second connection replaces the first. The calls on the first fail
//     as unavailable, and their callers go elsewhere as they do when a broker is killed.

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

const (
	livenessInterval = time.Second
	redialTimeout    = 2 * time.Second
	// healthCheckTimeout also limits how often a slow broker gets a second connection.
	healthCheckTimeout = 10 * time.Second
)

// activity observes the calls of one connection.
type activity struct {
	addr      string
	waiting   atomic.Int64 // open calls and streams
	heard     atomic.Bool  // the broker has answered since the watcher last looked
	answered  atomic.Bool  // the broker has ever answered
	abandoned atomic.Bool  // the watcher has closed the connection
}

func (a *activity) unary(
	ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker,
	opts ...grpc.CallOption,
) error {
	a.waiting.Add(1)
	defer a.waiting.Add(-1)
	return a.observe(invoke(ctx, method, req, reply, cc, opts...))
}

func (a *activity) stream(
	ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer,
	opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	// An idle producer waits for nothing, and a busy one leaves a silent leader by itself.
	if method != pb.Log_ProduceStream_FullMethodName {
		a.waiting.Add(1)
		opts = append(slices.Clip(opts), grpc.OnFinish(func(error) { a.waiting.Add(-1) }))
	}
	s, err := open(ctx, desc, cc, method, opts...)
	if err != nil {
		return nil, a.observe(err)
	}
	return observedStream{s, a}, nil
}

// observe notes the outcome of a call, and returns the error for the caller.
func (a *activity) observe(err error) error {
	switch status.Code(err) {
	case codes.Canceled, codes.Unavailable:
		if a.abandoned.Load() {
			return status.Errorf(codes.Unavailable, "the broker at %s has stopped responding", a.addr)
		}
		if st := status.Convert(err); !a.answered.Load() && len(st.Details()) == 0 && handshakeFailed(st.Message()) {
			return status.Errorf(st.Code(), "%s; check the TLS settings, and that %s is a gRPC port (7070 by default)",
				st.Message(), a.addr)
		}
	case codes.DeadlineExceeded:
	default:
		a.heard.Store(true)
		a.answered.Store(true)
	}
	return err
}

type observedStream struct {
	grpc.ClientStream
	activity *activity
}

func (s observedStream) RecvMsg(m any) error { return s.activity.observe(s.ClientStream.RecvMsg(m)) }

// watch is the goroutine of the connection that has a key, and of its replacements. It ends when the pool is closed.
func (p *pool) watch(key string, c *conn) {
	for waited := false; elapses(p.ctx, livenessInterval); {
		heard := c.activity.heard.Swap(false)
		waits := c.activity.waiting.Load() > 0 && c.cc.GetState() == connectivity.Ready
		if waited && waits && !heard {
			c = p.check(key, c)
		}
		waited = waits
	}
}

// check takes the three steps above, and returns the connection that has the key afterwards.
func (p *pool) check(key string, c *conn) *conn {
	unanswered, answered := context.WithTimeout(p.ctx, healthCheckTimeout)
	defer answered()
	p.wg.Go(func() {
		defer answered()
		_, _ = healthpb.NewHealthClient(c.cc).Check(unanswered, &healthpb.HealthCheckRequest{})
	})
	if !elapses(unanswered, livenessInterval) || c.activity.heard.Load() {
		return c
	}
	second, err := p.dial(c.addr)
	if err != nil {
		return c
	}
	second.cc.Connect()
	silent := elapses(unanswered, redialTimeout) && !c.activity.heard.Load()
	if silent && second.cc.GetState() == connectivity.Connecting {
		p.replace(key, c, second)
		return second
	}
	_ = second.cc.Close()
	<-unanswered.Done()
	return c
}

func (p *pool) replace(key string, old, next *conn) {
	p.doubt(old.addr)
	p.mu.Lock()
	unused := next
	if !p.closed {
		p.conns[key] = next
		unused = old
	}
	p.mu.Unlock()
	unused.activity.abandoned.Store(true)
	_ = unused.cc.Close()
}

// elapses waits, and reports whether the time has passed before ctx ended.
func elapses(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
