package jms

import (
	"cmp"
	"crypto/rand"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

var (
	errLogin       = Errorf(Unauthenticated, "the user name or password is invalid")
	errSessionOver = Errorf(Unauthenticated, "the credentials have expired or were revoked")
)

// Hello is what a client says about itself.
type Hello struct {
	Protocol, ClientID, Software, Version string
	// DefaultID replaces a missing ClientID in the names of durable subscriptions.
	DefaultID string
	// Shared says that other connections may have the same ClientID.
	Shared bool
	// Instance identifies a client across reconnections. It takes its names over from its earlier connection.
	Instance string
}

type identity struct {
	user, clientID string
	scope          string // of named subscriptions: clientID or Hello.DefaultID
	instance       string // a digest, or empty
	unique         string // random
	origin         string // marks messages to topics, for Subscription.NoLocal
	protocol       string // for operators, if it differs from the name of the front end
	authenticated  bool
}

// Transport returns what the transport has proved: the zero value if the client needs a password, and api.Anonymous if
// the listener has no authentication.
func (c *Conn) Transport() (api.Principal, error) {
	session, err := c.nc.Session()
	return session.Principal, err
}

// LogIn authenticates the client. A listener without authentication accepts any credentials, and a client with a
// certificate may leave them empty.
func (c *Conn) LogIn(user, password string) error {
	session, err := c.nc.Session()
	if err != nil {
		return err
	}
	if c.socket.Principal() != (api.Principal{}) {
		return Errorf(Invalid, "the client has logged in already")
	}
	c.user, c.authenticated = label(user), session.Principal != api.Anonymous
	if c.authenticated && (password != "" || session.Principal == api.Principal{}) {
		if session, err = c.server.CheckSecret(c.ctx, c.socket.Host(), user, password); api.CodeOf(err).Retriable() {
			return err
		} else if err != nil {
			return errLogin
		}
	}
	if err := server.AdmitTenant(c.nc.Conn, session.Principal); err != nil {
		return err
	}
	if c.authenticated {
		c.user = tenancy.LoginName(session.Principal.Name)
	}
	c.socket.SetSession(session)
	return nil
}

// User is the name with which the client has logged in.
func (c *Conn) User() string { return c.user }

// Authenticated reports whether the client has proved that it is User.
func (c *Conn) Authenticated() bool { return c.authenticated }

// ReportForgedUser tells the audit log that a message was refused because it named another user as its sender.
func (c *Conn) ReportForgedUser(claimed string) { c.server.ReportForgedUser(c.caller(), claimed) }

// ReportNoLogin tells the audit log that the client has offered no credentials that LogIn could check.
func (c *Conn) ReportNoLogin(reason string) { server.ReportNoLogin(c.nc.Conn, reason) }

// ReportRefusal tells the audit log that the connection was refused because of a resource that it has named.
func (c *Conn) ReportRefusal(kind, name string, why error) {
	who := c.socket.Principal()
	server.ReportRefusal(c.nc.Conn, who, ops.On(kind, tenancy.Of(who.Name).Qualify(name)), why)
}

func (c *Conn) caller() api.Caller { return c.socket.Caller(c.clientID) }

func label(s string) string {
	return strings.Clone(strings.ToValidUTF8(s[:min(len(s), mq.MaxName)], ""))
}

// Open registers a connection that has logged in, and claims its client ID. It may be repeated after an error.
func (c *Conn) Open(h Hello) error {
	principal := c.socket.Principal()
	switch {
	case principal == api.Principal{}:
		return errLogin
	case c.registered != nil:
		return Errorf(Invalid, "the connection is open already")
	case label(h.ClientID) != h.ClientID:
		return Errorf(InvalidClientID, "a client ID must be UTF-8 text of at most %d bytes", mq.MaxName)
	}
	c.clientID, c.unique, c.instance = label(h.ClientID), rand.Text()[:16], ""
	c.scope = cmp.Or(c.clientID, h.DefaultID)
	if c.origin = digest(cmp.Or(c.clientID, c.unique))[:16]; h.Instance != "" {
		c.instance = digest(principal.Name, h.Instance)
	}
	info := server.ClientInfo{
		Addr: c.nc.RemoteAddr().String(), Listener: c.nc.Listener, Since: time.Now(), ID: c.clientID,
		Software: label(h.Software), Version: label(h.Version),
	}
	if h.Protocol == "AMQP 1.0" { // it shares its listener with AMQP 0-9-1
		c.protocol = "amqp-1.0"
	}
	c.broker = c.server.Access(c.caller())
	if err := c.register(h, info); err != nil {
		c.broker = nil
		return err
	}
	c.socket.LiftDeadline()
	server.Introduce(c.nc.Conn, server.Introduction{Protocol: c.protocol, ClientID: info.ID, Software: info.Software,
		Version: info.Version, Disconnect: c.disconnect, Waiting: c.waiting})
	return nil
}

func (c *Conn) disconnect(reason string) { c.Abort(Errorf(Unavailable, "%s", reason)) }

func (c *Conn) waiting() bool {
	var unflushed bool
	c.locked(func() { unflushed = c.epoch.unstored > 0 || len(c.epochs) > 0 })
	return unflushed || c.socket.Handling() || c.registered.ConsumesFromCluster()
}

func (c *Conn) register(h Hello, info server.ClientInfo) error {
	registered, err := invoke(c.ctx, c, mq.OpOpenConnection, mq.Topology.OpenConnection, mq.ConnectionRequest{
		VHost:      mq.DefaultVHost,
		Describe:   func() mq.ConnectionInfo { return c.describe(h.Protocol, info) },
		Disconnect: c.disconnect,
	})
	if err != nil {
		return err
	}
	if c.owner = registered.Owner(); c.clientID != "" && !h.Shared {
		if err = c.claim(claimName("client", c.clientID), markerArguments()); mq.RefusalOf(err) == mq.Locked {
			err = Errorf(InvalidClientID, "the client ID %q is already connected", c.clientID)
			c.ReportRefusal("client-id", c.clientID, mq.Refuse(mq.Locked, "the client ID is already connected"))
		}
	}
	if err != nil {
		registered.Close()
		return err
	}
	c.registered, c.holder = registered, registered.Holder()
	return nil
}

func (c *Conn) describe(protocol string, info server.ClientInfo) mq.ConnectionInfo {
	return mq.ConnectionInfo{
		User: c.user, Protocol: protocol, Peer: info.Addr, Local: c.nc.LocalAddr().String(),
		TLS: server.OverTLS(c.nc.Conn), Blocked: c.socket.Blocked(), Since: info.Since,
		ClientProperties: mq.Table{"connection_name": info.ID, "product": info.Software, "version": info.Version},
	}
}
