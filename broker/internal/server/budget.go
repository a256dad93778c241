package server

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
	"weak"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/semaphore"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// DefaultRequestBytes is the default size of a broker's Budget.
const DefaultRequestBytes = 512 << 20

// ErrNoMemory says that the Budget had no room in time. The request was not carried out, and the client may retry.
var ErrNoMemory error = api.Errorf(api.CodeThrottled, "the broker is temporarily short of request memory: try again")

// Budget bounds the bytes of requests that are in memory, over all protocols. Waiters are served in order.
//
// The shares of tenants and users are Budgets too: see ShareOf. What a share holds also counts in its parent.
type Budget struct {
	room          *semaphore.Weighted
	size          int64
	used, waiting atomic.Int64
	shares        *budgetShares
	parent        *Budget // nil unless this is a share
	user          string
}

// NewBudget returns a Budget of the given size.
func NewBudget(bytes int64) *Budget {
	s := &budgetShares{tenants: map[tenancy.Key]*Budget{}, users: map[string]*Budget{},
		retired: map[string]weak.Pointer[Budget]{}}
	s.whole = newBudget(bytes, s)
	return s.whole
}

func newBudget(bytes int64, s *budgetShares) *Budget {
	return &Budget{room: semaphore.NewWeighted(bytes), size: bytes, shares: s}
}

// Watch makes the Budget log when it refuses or evicts a client, and returns its gauge. It is called before any use.
func (b *Budget) Watch(name string, logger hclog.Logger) func() pool.Usage {
	b.shares.warning = pool.NewWarning(logger, name)
	return func() pool.Usage { return pool.Usage{Name: name, Used: b.used.Load(), Limit: b.size} }
}

func (b *Budget) warn() { b.shares.warning.Log("user", b.user) }

// Clamp returns what to reserve for n bytes. An item that is larger than the Budget takes all of it.
func (b *Budget) Clamp(n int64) int64 { return min(n, b.size) }

// Acquire waits for n bytes. Evict sees that it waits.
func (b *Budget) Acquire(ctx context.Context, n int64) error {
	for level := b; level != nil; level = level.parent {
		level.waiting.Add(1)
		err := level.room.Acquire(ctx, n)
		level.waiting.Add(-1)
		if err != nil {
			b.releaseBelow(level, n)
			return err
		}
		level.used.Add(n)
	}
	return nil
}

// TryAcquire takes n bytes if that needs no wait.
func (b *Budget) TryAcquire(n int64) bool {
	for level := b; level != nil; level = level.parent {
		taken := level.room.TryAcquire(n)
		if !taken {
			b.releaseBelow(level, n)
			return false
		}
		level.used.Add(n)
	}
	return true
}

// Release returns n bytes.
func (b *Budget) Release(n int64) { b.releaseBelow(nil, n) }

// releaseBelow begins with the outermost level, so that a waiter that it wakes finds room in the parents.
func (b *Budget) releaseBelow(end *Budget, n int64) {
	if b != end {
		b.parent.releaseBelow(end, n)
		b.used.Add(-n)
		b.room.Release(n)
	}
}

// wanted reports whether a client waits for the Budget or one of its parents.
func (b *Budget) wanted() bool { return b != nil && (b.waiting.Load() > 0 || b.parent.wanted()) }

// Reserve takes n bytes, or returns ErrNoMemory after the timeout or the end of ctx. The wait is bounded because
// others may be waiting for what the caller already holds.
func (b *Budget) Reserve(ctx context.Context, n int64, timeout time.Duration) error {
	if n == 0 || b.TryAcquire(n) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if b.Acquire(ctx, n) != nil {
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			b.warn()
		}
		return ErrNoMemory
	}
	return nil
}

// Account is what one request or stream holds of a Budget. Its owner defers Close, so that no error or panic leaks
// memory. It is safe for concurrent use.
type Account struct {
	Budget *Budget
	held   atomic.Int64
}

// Reserve is Budget.Reserve. It must not be called after Close.
func (a *Account) Reserve(ctx context.Context, n int64, timeout time.Duration) error {
	err := a.Budget.Reserve(ctx, n, timeout)
	if err == nil {
		a.held.Add(n)
	}
	return err
}

// Release returns n bytes. It does nothing after Close.
func (a *Account) Release(n int64) {
	if a.held.Add(-n) >= 0 {
		a.Budget.Release(n)
	}
}

// Held is the number of bytes reserved.
func (a *Account) Held() int64 { return a.held.Load() }

// Close returns all bytes.
func (a *Account) Close() {
	if n := a.held.Swap(0); n > 0 {
		a.Budget.Release(n)
	}
}
