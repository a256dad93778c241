package procs

import (
	"context"
	"io"
	"net"
	"sync"
)

// Balancer is a TCP load balancer without health checks. It forwards each connection to the next backend that accepts
// it, so clients also reach brokers that are starting or stopping.
type Balancer struct {
	listener net.Listener
	cancel   context.CancelFunc
	wg       sync.WaitGroup
	excluded sync.Map // bool, by the index of the backend
}

// NewBalancer listens on a free loopback port.
func NewBalancer(backends []string) (*Balancer, error) { return NewBalancerAt("127.0.0.1:0", backends) }

// NewBalancerAt listens on an address.
func NewBalancerAt(addr string, backends []string) (*Balancer, error) {
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	b := &Balancer{listener: listener, cancel: cancel}
	b.wg.Go(func() {
		for turn := 0; ; turn++ {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			b.wg.Go(func() { b.forward(ctx, conn, backends, turn) })
		}
	})
	return b, nil
}

// Addr is the address for clients.
func (b *Balancer) Addr() string { return b.listener.Addr().String() }

// SetExcluded keeps new connections away from a backend, as a failed health check would, or admits them again.
func (b *Balancer) SetExcluded(backend int, excluded bool) { b.excluded.Store(backend, excluded) }

func (b *Balancer) forward(ctx context.Context, front net.Conn, backends []string, turn int) {
	defer func() { _ = front.Close() }()
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	for i := range backends {
		backend := (turn + i) % len(backends)
		if excluded, _ := b.excluded.Load(backend); excluded == true {
			continue
		}
		back, err := new(net.Dialer).DialContext(ctx, "tcp", backends[backend])
		if err != nil {
			continue
		}
		b.wg.Go(func() { _, _ = io.Copy(back, front); hangUp() })
		b.wg.Go(func() { _, _ = io.Copy(front, back); hangUp() })
		<-ctx.Done()
		_ = back.Close()
		return
	}
}

// Close closes the listener and all connections.
func (b *Balancer) Close() {
	_ = b.listener.Close()
	b.cancel()
	b.wg.Wait()
}
