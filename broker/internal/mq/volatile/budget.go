package volatile

import (
	"sync"

	pools "github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

const (
	// smallQueue is the size up to which a queue may use the reserved quarter of the budget.
	smallQueue = 256 << 10
	// overhead is what a message costs in addition to its Size.
	overhead = 384
	// sharedBody is the size from which a body that is in several queues counts only once.
	sharedBody = 4 << 10
)

// Budget limits the memory of all volatile queues of a broker.
//
// A quarter is reserved for small queues. Of the rest, a queue may hold only as much as it leaves free. Queues that
// nobody reads therefore cannot starve those whose consumers keep up. Many small queues cannot either, because each
// connection, user and tenant has a share.
type Budget struct {
	*pool
	holder mq.Holder
}

type pool struct {
	limit  int64
	claim  *pools.Claim
	mu     sync.Mutex
	shares mq.Shares
	bodies map[bodyKey]bodyUse
}

// bodyKey identifies a body by its place in memory. The zero value stands for one below sharedBody.
type bodyKey struct {
	first *byte
	size  int64
}

func keyOf(body []byte) bodyKey {
	if len(body) < sharedBody {
		return bodyKey{}
	}
	return bodyKey{&body[0], int64(len(body))}
}

// bodyUse is who is charged for a body, and the number of its entries.
type bodyUse struct {
	holder  mq.Holder
	entries int
}

// NewBudget returns a budget of limit bytes.
func NewBudget(limit int64) *Budget {
	return &Budget{pool: &pool{limit: limit, bodies: map[bodyKey]bodyUse{}}}
}

// DrawOn makes the budget a part of a broker's total. It is called before any use.
func (b *Budget) DrawOn(total *pools.Total) { b.claim = total.Join(pools.State, b.Used) }

// For returns the same budget for the queues of a holder.
func (b *Budget) For(h mq.Holder) *Budget { return &Budget{b.pool, h} }

// Used returns the bytes that all queues hold.
func (b *Budget) Used() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.shares.Total()
}

// reserve takes size bytes, which include the body, for a queue that already holds held bytes.
func (b *Budget) reserve(held, size int64, body bodyKey) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	used := b.shares.Total()
	free := b.claim.Limit(b.limit, used) - used
	tooLarge := held+size > smallQueue && held+size > b.limit-used-b.limit/4
	use, shared := b.bodies[body]
	if shared {
		size -= body.size
	} else {
		use.holder = b.holder
	}
	if tooLarge || b.shares.Exceeded(b.holder, size, free, free) != "" {
		return false
	}
	b.shares.Add(b.holder, size)
	if body.size > 0 {
		use.entries++
		b.bodies[body] = use
	}
	return true
}

func (b *Budget) release(size int64, body bodyKey) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.shares.Add(b.holder, body.size-size)
	switch use := b.bodies[body]; {
	case use.entries > 1:
		use.entries--
		b.bodies[body] = use
	case use.entries == 1:
		delete(b.bodies, body)
		b.shares.Add(use.holder, -body.size)
	}
}
