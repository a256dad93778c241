package volume

import (
	"sync"
	"time"
)

// burst is how much unused capacity a bucket saves up.
const burst = 250 * time.Millisecond

// bucket grants a rate in the order of the requests.
type bucket struct {
	mu   sync.Mutex
	free time.Time // when all requests so far are paid for
}

// take returns how long a request for n units must wait. A rate of 0 is unlimited.
func (b *bucket) take(now time.Time, n, perSecond int64) time.Duration {
	if perSecond == 0 {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if earliest := now.Add(-burst); b.free.Before(earliest) {
		b.free = earliest
	}
	b.free = b.free.Add(time.Duration(n * int64(time.Second) / perSecond))
	return max(0, b.free.Sub(now))
}
