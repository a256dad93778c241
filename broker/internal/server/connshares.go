package server

import (
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// connShares counts authenticated connections. Each counts for the first user that it has served.
type connShares struct {
	mu     sync.Mutex
	counts pool.Shares[*Conn]
}

// take counts a connection, or returns whose share of limit has no room for it.
func (s *connShares) take(h pool.Holder[*Conn], limit int64) (whose string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	free, divisible := limit-s.counts.Total(), limit > pool.TenantFactor
	if whose := s.counts.Exceeded(h, 1, free, free); whose != "" && divisible {
		return whose
	}
	s.counts.Add(h, 1)
	return ""
}

func (s *connShares) release(h pool.Holder[*Conn]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts.Add(h, -1)
}

// brokerConns bounds the authenticated connections of all servers together. The limits of the single servers add up
// to more memory than a broker has.
type brokerConns struct {
	connShares
	limit   int64
	warning *pool.Warning
}

// connectionBytes is what the gauge reports for each connection: its buffers, TLS state and goroutines.
const connectionBytes = 64 << 10

// ShareConnections makes servers share one limit of authenticated connections, and returns its gauge. The limit is
// raised so that it leaves room beside any one full server. It is called before Serve.
func ShareConnections(servers []*Server, limit int, logger hclog.Logger) func() pool.Usage {
	all := &brokerConns{limit: int64(limit), warning: pool.NewWarning(logger, "connections")}
	for _, s := range servers {
		s.Conns.broker = all
		all.limit = max(all.limit, int64(cap(s.Conns.slots))*4/3)
	}
	return func() pool.Usage {
		all.mu.Lock()
		defer all.mu.Unlock()
		return pool.Usage{Name: "connections", Used: all.counts.Total() * connectionBytes,
			Limit: all.limit * connectionBytes}
	}
}

// takeShare counts a connection for a user until release is called. CodeThrottled.
func (cs *Conns) takeShare(c *Conn, who api.Principal) (release func(), err error) {
	h := pool.Holder[*Conn]{Tenant: tenancy.Of(who.Name), User: who.Name, Connection: c}
	refuse := func(w *pool.Warning, whose string, limit int64) error {
		w.Log("user", tenancy.LoginName(who.Name), "share", whose)
		return api.Errorf(api.CodeThrottled, "the %s has used up its share of the broker's %d connections", whose, limit)
	}
	limit := int64(cap(cs.slots))
	if whose := cs.shares.take(h, limit); whose != "" {
		return nil, refuse(cs.warning, whose, limit)
	}
	if cs.broker == nil {
		return func() { cs.shares.release(h) }, nil
	}
	if whose := cs.broker.take(h, cs.broker.limit); whose != "" {
		cs.shares.release(h)
		return nil, refuse(cs.broker.warning, whose, cs.broker.limit)
	}
	return func() {
		cs.broker.release(h)
		cs.shares.release(h)
	}, nil
}
