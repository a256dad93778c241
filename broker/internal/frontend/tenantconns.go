package frontend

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
	closing  *time.Timer
}

// AdmitTenant counts a connection against the limit of an authenticated user's tenant, until it is closed. It may be
// called for each request. A refused connection is closed shortly, unless it serves another tenant. CodeThrottled.
func AdmitTenant(nc net.Conn, who api.Principal) error {
	if k := tenancy.Of(who.Name); k != tenancy.Default {
		if c, ok := nc.(interface{ admitTenant(tenancy.Key) error }); ok { // a Conn, or a type that embeds one
			return c.admitTenant(k)
		}
	}
	return nil
}

func (c *Conn) admitTenant(k tenancy.Key) error {
	s := &c.tenants
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.releases[k] != nil || c.closed.Load() || c.conns.connectTenant == nil {
		return nil
	}
	release, err := c.conns.connectTenant(k)
	if err != nil {
		if s.releases == nil && s.closing == nil {
			s.closing = time.AfterFunc(refusalGrace, func() { _ = c.Close() })
		}
		return err
	}
	if s.closing != nil {
		s.closing.Stop()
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
	for _, release := range s.releases {
		release()
	}
}
