package stall

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A body begins with a unique mark. markBytes is a multiple of 3, so a body in base64 begins with the mark in base64.
const markBytes, largeBytes = 18, 1_000_000

var (
	lastNumber atomic.Int64
	padding    = bytes.Repeat([]byte("padding0"), largeBytes/8)
)

func uniqueName(prefix string) string { return fmt.Sprint(prefix, lastNumber.Add(1)) }

func newBodies(count, size int) (bodies [][]byte) {
	for range count {
		mark := fmt.Appendf(nil, "m%0*d", markBytes-1, lastNumber.Add(1))
		bodies = append(bodies, append(mark, padding[:size-markBytes]...))
	}
	return bodies
}

// destination is a topic or queue of a path, with messages of one size.
type destination struct {
	cluster *cluster
	path    path
	name    string
	size    int
	batch   int // replaces the most bodies in one call of path.send, unless it is 0
}

// newActor returns a healthy client of a broker, which lasts as long as ctx.
func (d destination) newActor(ctx context.Context, broker int) (*actor, *stallPoint) {
	point := &stallPoint{ctx: ctx}
	point.writable.Store(math.MaxInt64)
	a := &actor{destination: d.name, id: uniqueName("client"), native: d.cluster.native, bodyBytes: d.size,
		addr: d.cluster.addressesOf(broker), leader: d.cluster.addressesOf(0), asked: func() {}, got: func([]byte) {}}
	a.dial = func(addr string) (net.Conn, error) {
		var dialer net.Dialer
		readsFirst := point.readable.Load() > 0
		if a.stalls && !readsFirst {
			dialer.Control = smallWindow
		}
		nc, err := dialer.DialContext(ctx, "tcp", addr)
		if err != nil {
			return nil, err
		}
		if readsFirst { // a fixed size keeps the kernel from taking the next message too
			_ = nc.(*net.TCPConn).SetReadBuffer(128 << 10)
		}
		return point.wrap(nc), nil
	}
	a.listen = func() (net.Listener, error) {
		var config net.ListenConfig
		if a.stalls {
			config.Control = smallWindow
		}
		l, err := config.Listen(ctx, "tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = l.Close() })
		return stallingListener{l, point}, nil
	}
	return a, point
}

func (c *cluster) newDestination(p path, size int) destination {
	d := destination{cluster: c, path: p, name: uniqueName("destination"), size: size}
	if p.create == nil {
		p.create = createTopic
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), stepTimeout)
	defer cancel()
	a, _ := d.newActor(ctx, 0)
	if err := p.create(ctx, a); err != nil {
		c.t.Fatalf("creating a destination for %s/%s: %v", p.listener, p.name, err)
	}
	return d
}

// perSend is the most bodies in one call of path.send.
func (d destination) perSend() int { return cmp.Or(d.batch, min(largeBytes/d.size, 1000)) }

func (d destination) send(ctx context.Context, broker int, bodies [][]byte) error {
	send := d.path.send
	if send == nil {
		send = produce
	}
	for chunk := range slices.Chunk(bodies, d.perSend()) {
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		a, _ := d.newActor(ctx, broker)
		err := send(ctx, a, chunk)
		cancel()
		if err != nil {
			return fmt.Errorf("sending: %w", err)
		}
	}
	return nil
}

// serve has healthy clients send and receive a few messages, and returns how long that took.
func (d destination) serve(ctx context.Context, broker int) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	began, bodies := time.Now(), newBodies(3, d.size)
	send := sync.OnceValue(func() error { return d.send(ctx, broker, bodies) })
	var err error
	if !d.path.live || d.path.receive == nil {
		err = send()
	}
	if err == nil && d.path.receive != nil {
		err = d.expect(ctx, broker, bodies, send)
	}
	return time.Since(began).Round(time.Millisecond), err
}

// expect receives until all bodies have arrived. It calls afterAsking when the client has asked for them.
func (d destination) expect(ctx context.Context, broker int, bodies [][]byte, afterAsking func() error) error {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	var mu sync.Mutex
	missing, asked := slices.Clone(bodies), make(chan struct{})
	complete := errors.New("all messages have arrived")
	a, _ := d.newActor(ctx, broker)
	a.asked = sync.OnceFunc(func() { close(asked) })
	a.got = func(data []byte) {
		mu.Lock()
		defer mu.Unlock()
		missing = slices.DeleteFunc(missing, func(body []byte) bool {
			mark := body[:markBytes]
			return bytes.Contains(data, mark) || bytes.Contains(data, base64.StdEncoding.AppendEncode(nil, mark))
		})
		if len(missing) == 0 {
			end(complete)
		}
	}
	go func() { end(d.path.receive(ctx, a)) }()
	select {
	case <-asked:
		if err := afterAsking(); err != nil {
			return err
		}
	case <-ctx.Done():
	}
	<-ctx.Done()
	mu.Lock()
	defer mu.Unlock()
	if len(missing) > 0 {
		return fmt.Errorf("%d of %d messages have not arrived: %w", len(missing), len(bodies), context.Cause(ctx))
	}
	return nil
}
