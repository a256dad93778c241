package volatile

import "sync/atomic"

const (
	// smallQueue is the size up to which a queue may use the reserved quarter of the budget.
	smallQueue = 256 << 10
	// overhead is what a message costs in addition to its Size.
	overhead = 384
)

// Budget limits the memory of all volatile queues of a broker.
//
// A quarter is reserved for small queues. Of the rest, a queue may hold only as much as it leaves free. Queues that
// nobody reads therefore cannot starve those whose consumers keep up.
type Budget struct {
	limit int64
	used  atomic.Int64
}

// NewBudget returns a budget of limit bytes.
func NewBudget(limit int64) *Budget { return &Budget{limit: limit} }

// Used returns the bytes that all queues hold.
func (b *Budget) Used() int64 { return b.used.Load() }

// reserve takes size bytes for a queue that already holds held bytes.
func (b *Budget) reserve(held, size int64) bool {
	limit := b.limit
	if held+size > smallQueue {
		limit -= b.limit/4 + held
	}
	for {
		used := b.used.Load()
		if used+size > limit {
			return false
		}
		if b.used.CompareAndSwap(used, used+size) {
			return true
		}
	}
}

func (b *Budget) release(size int64) { b.used.Add(-size) }
