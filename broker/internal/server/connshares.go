package server

import (
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// connShares counts the authenticated connections of a server. Each counts for the first user that it has served.
type connShares struct {
	mu     sync.Mutex
	counts pool.Shares[*Conn]
}

// takeShare counts a connection for a user until release is called. CodeThrottled.
func (cs *Conns) takeShare(c *Conn, who api.Principal) (release func(), err error) {
	s, limit := &cs.shares, int64(cap(cs.slots))
	h := pool.Holder[*Conn]{Tenant: tenancy.Of(who.Name), User: who.Name, Connection: c}
	s.mu.Lock()
	defer s.mu.Unlock()
	free, divisible := limit-s.counts.Total(), limit > pool.TenantFactor
	if whose := s.counts.Exceeded(h, 1, free, free); whose != "" && divisible {
		cs.warning.Log("user", tenancy.LoginName(who.Name), "share", whose)
		return nil, api.Errorf(api.CodeThrottled, "the %s has used up its share of the broker's %d connections", whose, limit)
	}
	s.counts.Add(h, 1)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.counts.Add(h, -1)
	}, nil
}
