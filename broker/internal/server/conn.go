package server

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/server/preauth"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/proto/tlsio"
)

// Conns limits and tracks the open connections of a server.
type Conns struct {
	// OnClose is called after a connection has been closed and removed. It may be nil.
	OnClose func(remote net.Addr)

	limited         bool // see Server.Limited
	shares          connShares
	broker          *brokerConns // nil without a memory limit
	warning         *pool.Warning
	slots           chan struct{}
	unauthenticated *preauth.Limiter
	byAddr          sync.Map // net.Addr -> *Conn
	connectTenant   func(tenancy.Key) (release func(), err error)
	refused         func(who api.Caller, on []string, why error) // may be nil
	recent          recentClients
	refusals        connRefusals
	// remedy tells operators how to raise the limit. If it is empty, connections beyond the limit wait without end.
	remedy string
}

// NewConns returns an empty set with room for limit connections.
func NewConns(limit int, unauthenticated *preauth.Limiter) *Conns {
	return &Conns{slots: make(chan struct{}, limit), unauthenticated: unauthenticated}
}

// SetLimit replaces the limit by that of a flag. It is for a protocol's Start, before any connection is accepted.
func (cs *Conns) SetLimit(limit int, flag string) {
	cs.slots = make(chan struct{}, limit)
	cs.remedy = "raise --" + flag
}

// Len is the number of open connections.
func (cs *Conns) Len() int { return len(cs.slots) }

// Find returns the open connection whose RemoteAddr returned remote, or nil. It compares identity, because two clients
// behind proxies can have the same host and port.
func (cs *Conns) Find(remote net.Addr) *Conn {
	found, _ := cs.byAddr.Load(remote)
	c, _ := found.(*Conn)
	return c
}

// Listener adds the connections of l to the set. Accept returns none while the set is full.
func (cs *Conns) Listener(l net.Listener) net.Listener { return cs.namedListener("", l) }

func (cs *Conns) namedListener(name string, l net.Listener) net.Listener {
	ctx, cancel := context.WithCancel(context.Background())
	return &limitedListener{Listener: l, name: name, conns: cs, closed: ctx.Done(), cancel: cancel}
}

type limitedListener struct {
	net.Listener
	name   string
	conns  *Conns
	closed <-chan struct{}
	cancel func()
	// fullSince is nil if the last connection found a free slot at once.
	fullSince atomic.Pointer[time.Time]
}

func (l *limitedListener) Accept() (net.Conn, error) {
	nc, err := l.acceptWithinLimit()
	if err != nil {
		return nil, err
	}
	c := &Conn{Conn: nc, conns: l.conns, remote: nc.RemoteAddr()}
	c.client.number, c.client.since = lastNumber.Add(1), time.Now()
	c.client.listener, c.client.addr = l.name, c.remote.String()
	c.session = sync.OnceValues(c.handshake)
	if _, authenticates := nc.(api.Conn); authenticates {
		c.pending = l.conns.unauthenticated.Enter(c)
	} else {
		c.known.Store(true)
	}
	l.conns.byAddr.Store(c.remote, c)
	return c, nil
}

// acceptWithinMemory resets the connections that need no login while the broker has no memory for them, so that their
// clients try again. The others are refused at their login, by their user's share.
func (l *limitedListener) acceptWithinMemory() (net.Conn, error) {
	for {
		nc, err := l.Listener.Accept()
		_, authenticates := nc.(api.Conn)
		if err != nil || authenticates || l.conns.Len() < connectionsMin || l.conns.broker.hasMemory() {
			return nc, err
		}
		l.conns.broker.warning.Log("listener", ListenerLabel(l.name))
		l.conns.refuse(nc, l.conns.Len(), raiseMemory)
	}
}

func (l *limitedListener) Close() error {
	l.cancel()
	return l.Listener.Close()
}

// Conn is an accepted connection. What it reads counts against the limit for unauthenticated clients, until Session
// finds a principal or Known is called.
type Conn struct {
	net.Conn
	conns         *Conns
	remote        net.Addr
	session       func() (api.Session, error)
	pending       *preauth.Entry
	known, closed atomic.Bool
	readsStopped  atomic.Bool
	newOn         atomic.Pointer[Server] // see ResetWhileNew
	tenants       tenantSlots
	user          atomic.Pointer[api.Principal] // the last one that AdmitTenant accepted
	client        clientState
	footprint     footprint
}

// RemoteAddr is the client's address, also behind a trusted proxy.
func (c *Conn) RemoteAddr() net.Addr { return c.remote }

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	c.awaitPause()
	if c.readsStopped.Load() {
		return 0, net.ErrClosed
	}
	n, err := c.Conn.Read(b)
	c.client.traffic.Add(rate.PublishedBytes, n)
	c.noteRead(n)
	if !c.known.Load() {
		c.pending.Received(n)
	}
	if err != nil && c.readsStopped.Load() {
		err = net.ErrClosed
	}
	return n, err
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	c.beginWrite(len(b))
	defer c.endWrite(len(b))
	n, err := c.Conn.Write(b)
	c.client.traffic.Add(rate.DeliveredBytes, n)
	return n, err
}

// Session implements api.Conn.
func (c *Conn) Session() (api.Session, error) { return c.session() }

func (c *Conn) handshake() (api.Session, error) {
	s, err := api.SessionOf(c.Conn)
	if err == nil && s.Principal != (api.Principal{}) {
		c.Known()
		c.countCertificate(s.Principal)
	}
	return s, err
}

// Known implements api.Conn.
func (c *Conn) Known() {
	if !c.known.Swap(true) {
		c.pending.Leave()
		c.Conn.(api.Conn).Known()
	}
}

// authenticated waits for the TLS handshake, and reports whether the client has proved its identity or need not.
func (c *Conn) authenticated() bool {
	_, err := c.Session()
	return err == nil && c.known.Load()
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.pending.Leave()
	c.discardUnsent()
	c.resetIfTurnedAway()
	wasClosed := c.closed.Swap(true) // a read or write that fails below must already see this
	err := c.Conn.Close()
	if !wasClosed {
		c.tenants.release()
		c.conns.byAddr.CompareAndDelete(c.remote, c)
		c.rememberUsers()
		if c.conns.OnClose != nil {
			c.conns.OnClose(c.remote)
		}
		<-c.conns.slots
	}
	return err
}

// WriteBuffers writes with one writev call on a plain connection, and in full records with TLS.
func WriteBuffers(nc net.Conn, buffers net.Buffers) error {
	if c, ok := nc.(*Conn); ok { // the write below bypasses Conn.Write
		size := 0
		for _, b := range buffers {
			size += len(b)
		}
		c.client.traffic.Add(rate.DeliveredBytes, size)
		c.beginWrite(size)
		defer c.endWrite(size)
	}
	if tcp := plainSocket(nc); tcp != nil {
		nc = tcp
	} else if c, ok := nc.(*Conn); ok {
		nc = c.Conn
	}
	return tlsio.WriteBuffers(nc, buffers)
}

// plainSocket returns the socket below nc if writes reach it unchanged, and otherwise nil.
func plainSocket(nc net.Conn) *net.TCPConn {
	switch c := nc.(type) {
	case *Conn:
		return plainSocket(c.Conn)
	case *proxiedConn:
		return plainSocket(c.Conn)
	case *net.TCPConn:
		return c
	}
	return nil
}

// HostOf returns a client's address without the port.
func HostOf(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}
