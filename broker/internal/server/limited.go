package server

import (
	"net"
	"net/http"
	"time"
)

// SmallRequest is the size up to which a limited server does not charge a request. Heartbeats, fetches and
// acknowledgements therefore do not wait behind producers.
const SmallRequest = 4 << 10

// Limited reports whether the broker has a memory limit. Its budgets are then so small that partly read requests could
// fill them and wait for one another. So a request reserves its whole size before it is read, and a client that is slow
// to use its reservation is disconnected when others wait.
func (s *Server) Limited() bool { return s.Plan.Limit > 0 }

// TransferTime defines a stalled client: one that has taken longer than this to send or read n bytes. A limited server
// may disconnect it, but only for memory that others need and that cannot be read again.
func TransferTime(n int64) time.Duration { return 2*time.Second + time.Duration(n)*time.Second>>20 }

// ReserveBody charges n bytes for a body that is about to be read, if the server is limited and the client has
// authenticated. The caller calls arrived when it has read the body.
func ReserveBody(r *http.Request, memory *Account, n int64) (arrived func(), err error) {
	memory.UseShareOf(ConnOf(r))
	c := limitedConn(r)
	if c == nil || n <= SmallRequest || !c.authenticated() {
		return func() {}, nil
	}
	if err := memory.Reserve(r.Context(), n, StallTimeout); err != nil {
		return nil, err
	}
	if r.ProtoMajor == 1 { // HTTP/2 would never clear the deadline
		_ = c.SetReadDeadline(time.Now().Add(2 * StallTimeout)) // the wait may have used up the server's ReadTimeout
	}
	return memory.Budget.Evict(c, TransferTime(n)), nil
}

func limitedConn(r *http.Request) *Conn {
	if c := ownConn(ConnOf(r)); c != nil && c.conns.limited {
		return c
	}
	return nil
}

func ownConn(nc net.Conn) *Conn {
	if p, ok := nc.(*prefacedConn); ok {
		return p.Conn
	}
	c, _ := nc.(*Conn)
	return c
}

// Authenticated reports whether the client of a Server's connection has proved its identity, or need not.
func Authenticated(nc net.Conn) bool { return ownConn(nc).authenticated() }

// smallSockets bounds the kernel's buffers, which cgroup v2 charges to the broker. Backpressure keeps them full.
type smallSockets struct {
	net.Listener
	bytes int
}

func (l smallSockets) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if tcp, ok := nc.(*net.TCPConn); ok {
		_, _ = tcp.SetReadBuffer(l.bytes), tcp.SetWriteBuffer(l.bytes) // the connection also works without them
	}
	return nc, err
}
