package queues

import (
	"math/rand/v2"
	"sync"
)

// spread chooses among leaders and partitions. A counter would not do: calls that come in a pattern, such as a send
// and a receive in turns, would get the same choice each time.
type spread struct {
	mu     sync.Mutex
	source rand.PCG
}

// among returns a number from 0 to n-1, or 0 if there is no choice.
func (s *spread) among(n int) int {
	if n <= 1 {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return int(s.source.Uint64() % uint64(n))
}
