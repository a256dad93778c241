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
				s.Logger.Warn("a connection could not be accepted", "listener", listener, "error", err)
				Pause(s.Stopping, 50*time.Millisecond)
			}
		}
		return nil
	}
}

// Client is a raw TCP connection with timeouts and a session. A protocol that sets its own deadlines uses Conn
// directly. LogIn and Do must be called from one goroutine.
type Client struct {
	*Conn
	// Listener is the name of the listener that accepted the connection.
	Listener string

	server  *Server
	ctx     context.Context // ends when the session does, or when the server aborts
	cancel  context.CancelFunc
	login   api.Session
	broker  api.Broker // nil until the client has authenticated
	unwatch func()
}

func (c *Client) run(serve func(*Client)) {
	s := c.server
	c.ctx, c.cancel = context.WithCancel(s.Aborting)
	defer c.cancel()
	defer context.AfterFunc(c.ctx, func() { _ = c.Close() })()
	keepReads := context.AfterFunc(s.Stopping, func() { s.ReadWithin(c, 0) })
	err := s.Panics.Run(s.Name, "connection", func() { serve(c) })
	keepReads()
	c.unwatch()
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

// Read waits for up to LoginTimeout or IdleTimeout.
func (c *Client) Read(b []byte) (int, error) {
	if !c.known.Load() {
		c.server.ReadWithin(c, LoginTimeout)
	}
	if c.authenticated() {
		c.server.ReadWithin(c, IdleTimeout)
	}
	return c.Conn.Read(b)
}

// Write waits for up to StallTimeout.
func (c *Client) Write(b []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(StallTimeout))
	return c.Conn.Write(b)
}

// LogIn authenticates the client with a password. A client with a certificate need not log in.
func (c *Client) LogIn(user, password string) error {
	s, err := c.server.Logins.Password(api.WithListener(c.ctx, c.Listener), HostOf(c.remote.String()), user, password)
	if err == nil {
		c.Identify(s, "")
	}
	return err
}

// Identify sets the session and client ID of later requests. The connection is closed when the session ends.
func (c *Client) Identify(s api.Session, clientID string) {
	c.Known()
	c.unwatch()
	c.login, c.unwatch = s, c.server.Logins.Watch(s, c.cancel)
	c.broker = c.server.Access(
		api.Caller{Principal: s.Principal, ClientID: clientID, Host: HostOf(c.remote.String()), Listener: c.Listener})
}

// Do runs one request with the client's permissions, after it has checked the session, applied the quota and reserved
// size bytes of memory. A large request body should be read inside f. name is a metric label.
func (c *Client) Do(name string, u api.Usage, size int, f func(context.Context, api.Broker) error) error {
	if s, err := c.Session(); c.broker == nil && err == nil && s.Principal != (api.Principal{}) {
		c.Identify(s, "")
	}
	if c.broker == nil || c.login.Over() {
		return api.Errorf(api.CodeAuthenticationFailed, "authentication required")
	}
	if err := AdmitTenant(c.Conn, c.login.Principal); err != nil {
		return err
	}
	defer func(began time.Time) { c.server.OnRequest(name, time.Since(began)) }(time.Now())
	if err := Throttle(c.ctx, c.broker, u); err != nil {
		return err
	}
	memory := c.server.Memory.ShareOf(c.login.Principal)
	if err := memory.Reserve(c.ctx, int64(size), StallTimeout); err != nil {
		return err
	}
	defer memory.Release(int64(size))
	return f(api.WithSession(c.ctx, c.login), c.broker)
}
