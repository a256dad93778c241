package server

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

const (
	// LoginTimeout is how long an unauthenticated client may be silent, and IdleTimeout how long any other.
	LoginTimeout = 30 * time.Second
	IdleTimeout  = 10 * time.Minute
	// StallTimeout is how long a connection waits for a write or for request memory.
	StallTimeout = 30 * time.Second
)

// HandleTCP makes s call serve for each connection, on a goroutine of its own. When serve returns, the connection is
// closed so that the client gets all that was written. After a panic it is closed at once. Reads fail once the server
// is stopping, but responses can still be written.
func (s *Server) HandleTCP(serve func(*Client)) {
	s.Transport.Serve = func(listener string, l net.Listener) error {
		for s.Stopping.Err() == nil {
			nc, err := l.Accept()
			switch {
			case err == nil:
				c := &Client{Conn: nc.(*Conn), Listener: listener, server: s, unwatch: func() {}}
				s.Go(func() { c.run(serve) })
			case errors.Is(err, net.ErrClosed) || s.Stopping.Err() != nil:
				return err
			default: // no file descriptors are left, or the client has gone already
				s.Logger.Warn("a connection could not be accepted", "listener", ListenerLabel(listener), "error", err)
				Pause(s.Stopping, 50*time.Millisecond)
			}
		}
		return nil
	}
}

// Client is a raw TCP connection. Reads have no timeout until the protocol sets one, as package pushconn does.
type Client struct {
	*Conn
	// Listener is the name of the listener that accepted the connection.
	Listener string

	server  *Server
	ctx     context.Context // ends when the session does, or when the server aborts
	cancel  context.CancelFunc
	unwatch func()
}

func (c *Client) run(serve func(*Client)) {
	s := c.server
	c.ctx, c.cancel = context.WithCancel(s.Aborting)
	defer c.cancel()
	defer context.AfterFunc(c.ctx, func() { _ = c.Close() })()
	keepReads := context.AfterFunc(s.Stopping, func() { s.ReadWithin(c, 0) })
	err := s.Panics.Run(s.Name, "connection", func() { serve(c) })
	c.client.ended.Store(true)
	keepReads()
	c.unwatch()
	c.resetIfTurnedAway()
	if err == nil {
		c.linger()
	}
	_ = c.Close()
}

// ReadWithin sets the read deadline of a connection. It never undoes the deadline that ends reads at shutdown.
func (s *Server) ReadWithin(nc net.Conn, d time.Duration) {
	_ = nc.SetReadDeadline(time.Now().Add(d))
	if s.Stopping.Err() != nil {
		_ = nc.SetReadDeadline(time.Unix(1, 0))
	}
}

// Write waits for up to StallTimeout.
func (c *Client) Write(b []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(StallTimeout))
	return c.Conn.Write(b)
}

// Identify marks the client as authenticated, and closes the connection when its session ends. Only the handler's
// goroutine may call it. A protocol on package pushconn calls SetSession instead, so that it can tell the client why.
func (c *Client) Identify(s api.Session) {
	c.Known()
	c.unwatch()
	c.unwatch = c.server.Logins.Watch(s, c.cancel)
}
