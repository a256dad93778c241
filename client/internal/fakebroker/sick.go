package fakebroker

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Freeze loses all data to and from a broker, and closes no connection.
func (c *Cluster) Freeze(i int) { c.brokers[i].frozen.Store(true) }

// Thaw ends Freeze.
func (c *Cluster) Thaw(i int) { c.brokers[i].frozen.Store(false) }

// TurnAway closes a broker's connections, and makes it answer all further calls as unavailable.
func (c *Cluster) TurnAway(i int) {
	c.brokers[i].unavailable.Store(true)
	c.Kill(i)
	c.Restart(i)
}

// Delay makes a broker wait before it handles each unary call, including health checks.
func (c *Cluster) Delay(i int, d time.Duration) { c.brokers[i].delay.Store(int64(d)) }

// Dials is how many connections were opened to a broker.
func (c *Cluster) Dials(i int) int { return int(c.brokers[i].dials.Load()) }

var errUnavailable = status.Error(codes.Unavailable, "the broker serves no clients")

func (b *Broker) unary(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	if b.unavailable.Load() {
		return nil, errUnavailable
	}
	if delay := time.Duration(b.delay.Load()); delay > 0 {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return next(ctx, req)
}

func (b *Broker) stream(srv any, s grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	if b.unavailable.Load() {
		return errUnavailable
	}
	return next(srv, s)
}

// freezable is the client's end of a connection.
type freezable struct {
	net.Conn
	to *Broker
}

func (c freezable) Write(p []byte) (int, error) {
	if c.to.frozen.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func (c freezable) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)
		if err != nil || !c.to.frozen.Load() {
			return n, err
		}
	}
}
