package server

import (
	"net"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/server/readiness"
)

// Audience says whom a protocol serves, and so when a sick broker sends its clients away.
type Audience uint8

// The audiences.
const (
	// AnyBroker is for clients that stay with one broker, which forwards their requests.
	AnyBroker Audience = iota
	// Leaders is for clients that connect to the leader of each partition.
	Leaders
	// Operators are never sent away.
	Operators
	// Leased is like AnyBroker, for clients that lose state with their connections. They are disconnected last.
	Leased
)

// diversion is the time during which a Server sends clients to other brokers.
type diversion struct {
	err   error
	all   bool
	since time.Time
}

// Divert refuses new clients with a retriable error, until it is called with nil. With all, it also closes the open
// connections, which ends the requests that are stuck in them. Every client takes that as it takes a broker's crash.
// Divert does not block. Calls must not overlap.
func (s *Server) Divert(err error, all bool) {
	if err == nil {
		s.diverted.Store(nil)
		return
	}
	d := &diversion{err, all, time.Now()}
	if before := s.diverted.Load(); before != nil && (before.all || !all) {
		d.since = before.since
	}
	s.diverted.Store(d)
	if !all {
		return
	}
	s.Conns.eachOpen(func(c *Conn) {
		if !s.Transport.DivertsRequests || !c.client.since.After(d.since) {
			c.client.ended.Store(true)
			time.AfterFunc(0, func() { _ = c.Close() }) // closing TLS can wait for a stalled client
		}
	})
}

// Diverted returns the error with which to refuse a request on a connection, or nil. The connection may be nil.
func (s *Server) Diverted(nc net.Conn) error {
	d := s.diverted.Load()
	if d == nil {
		return nil
	}
	if c := ownConn(nc); c != nil && !d.all && c.client.since.Before(d.since) {
		return nil
	}
	return d.err
}

// divertingListener resets new connections while its Server diverts clients.
type divertingListener struct {
	net.Listener
	server *Server
}

func (l divertingListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil || l.server.diverted.Load() == nil {
			return c, err
		}
		readiness.Reset(c)
	}
}
