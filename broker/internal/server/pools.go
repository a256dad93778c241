package server

import "github.com/flotilla-log/flotilla/broker/internal/base/pool"

// NewPool returns a Budget of bytes that belongs to the protocol, and that has metrics and a warning.
func (s *Server) NewPool(name string, bytes int64) *Budget {
	b := NewBudget(bytes)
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
