package readiness

import (
	"context"
	"net"
	"time"
)

// drain is how long connections are refused without a wait after one has waited in vain. They have spent that wait in
// the listen queue already.
const drain = 100 * time.Millisecond

// Listener applies the Gate to whole connections, for protocols that have no retriable error before authentication.
// Kafka clients, for example, treat a SASL error as fatal. Only one goroutine may call Accept.
func (g *Gate) Listener(l net.Listener) net.Listener {
	ctx, cancel := context.WithCancel(context.Background())
	return &listener{Listener: l, gate: g, ctx: ctx, cancel: cancel}
}

type listener struct {
	net.Listener
	gate   *Gate
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
}

func (l *listener) Accept() (net.Conn, error) {
	var drainUntil time.Time
	for {
		c, err := l.Listener.Accept()
		if err != nil || l.gate.IsOpen() {
			return c, err
		}
		if time.Now().After(drainUntil) {
			if l.gate.Admit(l.ctx) == nil {
				return c, nil
			}
			drainUntil = time.Now().Add(drain)
		}
		Reset(c)
	}
}

// Reset refuses a new connection. Clients retry after a reset. Some take an orderly close for a TLS misconfiguration
// and give up.
func Reset(c net.Conn) {
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = c.Close()
}

func (l *listener) Close() error {
	l.cancel()
	return l.Listener.Close()
}
