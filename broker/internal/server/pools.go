package server

import "github.com/flotilla-log/flotilla/broker/internal/base/pool"

// NewPool returns a Budget of bytes for the protocol's messages in transit. It draws on the broker's total, and has
// metrics and a warning.
func (s *Server) NewPool(name string, bytes int64) *Budget {
	return s.newPool(name, pool.Buffer, bytes)
}

// NewStatePool is NewPool for what clients keep open.
func (s *Server) NewStatePool(name string, bytes int64) *Budget {
	return s.newPool(name, pool.State, bytes)
}

func (s *Server) newPool(name string, kind pool.Kind, bytes int64) *Budget {
	var minimum int64
	if kind == pool.Buffer {
		minimum = min(2*s.Plan.Fetch, bytes/4) // one user's full response leaves room for another's
	}
	b := NewBudget(bytes)
	b.DrawOn(s.Plan.Total, kind, minimum)
	s.Pools = append(s.Pools, b.Watch(s.Name+"_"+name, s.Logger))
	return b
}

// NewSlots returns a Budget that counts requests, and that has a warning.
func (s *Server) NewSlots(name string, count int64) *Budget {
	b := NewBudget(count)
	b.Watch(s.Name+"_"+name, s.Logger)
	return b
}

// Watch makes the Server log when it reaches a limit, and returns all of its pools. It is called before Serve.
func (s *Server) Watch() []func() pool.Usage {
	s.Conns.warning = pool.NewWarning(s.Logger, s.Name+"_connections")
	if s.Deliveries != nil {
		s.Pools = append(s.Pools, s.Deliveries.budget.Watch(s.Name+"_deliveries", s.Logger))
	}
	return s.Pools
}
