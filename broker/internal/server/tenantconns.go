package server

import (
	"net"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// refusalGrace is how long a refused connection stays open, so that the client gets the error.
const refusalGrace = time.Second

// tenantSlots are the tenants that a connection counts for. A proxy can send the requests of several on one connection.
type tenantSlots struct {
	mu       sync.Mutex
	releases map[tenancy.Key]func()
	// releaseShare is nil until the connection has been admitted for a user.
	releaseShare func()
	closing      *time.Timer
}

// AdmitTenant counts a connection against the limit of an authenticated user's tenant, and against their shares of the
// server's connections, until it is closed. It may be called for each request. A refused connection is closed shortly,
// unless it serves another tenant. CodeThrottled.
func AdmitTenant(nc net.Conn, who api.Principal) error {
	return admit(nc, who, tenancy.Of(who.Name))
}

// AdmitUser is AdmitTenant for listeners that administrators need while their tenant is at its limit. It applies only
// the shares.
func AdmitUser(nc net.Conn, who api.Principal) error { return admit(nc, who, tenancy.Default) }

func admit(nc net.Conn, who api.Principal, limited tenancy.Key) error {
	c, ok := nc.(interface { // a Conn, or a type that embeds one
		admit(api.Principal, tenancy.Key) error
	})
	if !ok || !identified(who) {
		return nil
	}
	return c.admit(who, limited)
}

func (c *Conn) admit(who api.Principal, limited tenancy.Key) error {
	if last := c.user.Load(); last != nil && *last == who {
		return nil
	}
	s := &c.tenants
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.closed.Load() {
		return nil
	}
	err := c.countForTenant(limited)
	if err == nil && s.releaseShare == nil {
		s.releaseShare, err = c.conns.takeShare(c, who)
	}
	if err != nil {
		if s.releaseShare == nil && s.closing == nil {
			s.closing = time.AfterFunc(refusalGrace, func() { _ = c.Close() })
		}
		return err
	}
	if s.closing != nil {
		s.closing.Stop()
	}
	c.user.Store(new(who))
	return nil
}

// countForTenant needs tenantSlots.mu.
func (c *Conn) countForTenant(k tenancy.Key) error {
	s := &c.tenants
	if k == tenancy.Default || s.releases[k] != nil || c.conns.connectTenant == nil {
		return nil
	}
	release, err := c.conns.connectTenant(k)
	if err != nil {
		return err
	}
	if s.releases == nil {
		s.releases = map[tenancy.Key]func(){}
	}
	s.releases[k] = release
	return nil
}

// release is called once, after Conn.closed is set.
func (s *tenantSlots) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing != nil {
		s.closing.Stop()
	}
	if s.releaseShare != nil {
		s.releaseShare()
	}
	for _, release := range s.releases {
		release()
	}
}
