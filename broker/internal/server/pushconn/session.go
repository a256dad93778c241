package pushconn

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// noSession is the session of a client that has not logged in.
var noSession api.Session

// SetSession records what the client has proved, and aborts the connection when that expires or is revoked. A later
// call renews the session. The protocol must also call server.AdmitTenant before it serves the client.
func (c *Conn) SetSession(s api.Session) {
	c.client.Known()
	c.unwatch()
	c.session.Store(&s)
	c.onShare = false
	c.unwatch = c.server.Logins.Watch(s, func() { c.Abort(c.opts.ErrSessionOver) })
}

// Session returns the zero value before SetSession. Any goroutine may call it.
func (c *Conn) Session() api.Session { return *c.session.Load() }

// Principal returns the zero value before SetSession. Any goroutine may call it.
func (c *Conn) Principal() api.Principal { return c.session.Load().Principal }

// SessionOver reports whether the session has expired or was revoked. Any goroutine may call it.
func (c *Conn) SessionOver() bool { return c.session.Load().Over() }

// Host returns the client's address without the port. Any goroutine may call it.
func (c *Conn) Host() string { return server.HostOf(c.client.RemoteAddr().String()) }

// Caller describes the client for server.Config.Access. Any goroutine may call it.
func (c *Conn) Caller(clientID string) api.Caller {
	return api.Caller{Principal: c.Principal(), ClientID: clientID, Host: c.Host(), Listener: c.client.Listener}
}
