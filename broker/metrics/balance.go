package metrics

// LoadMoves registers the counter of balancing by load, and returns the function that counts one change.
func (s *Set) LoadMoves(reasons ...string) func(reason string) {
	v := s.counterVec("load_balance_moves_total",
		"Changes of partitions that this broker made as the controller to even out load.", "reason")
	for _, reason := range reasons {
		v.WithLabelValues(reason)
	}
	return func(reason string) { v.WithLabelValues(reason).Inc() }
}
