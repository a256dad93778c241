package server

import (
	"container/list"
	"context"
	"errors"
	"sync/atomic"
	"time"
	"weak"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// DefaultRequestBytes is the default size of a broker's Budget.
const DefaultRequestBytes = 512 << 20

// ErrNoMemory says that the Budget had no room in time. The request was not carried out, and the client may retry.
var ErrNoMemory error = api.Errorf(api.CodeThrottled, "the broker is temporarily short of request memory: try again")

// Budget bounds the bytes of requests that are in memory, over all protocols. Waiters are served in order, except
// during a run of evictions.
//
// The shares of tenants and users are Budgets too: see ShareOf. What a share holds also counts in its parent.
type Budget struct {
	size   int64
	factor int64 // of a share: see shareOf
	shares *budgetShares
	parent *Budget // nil unless this is a share
	user   string

	// These change under budgetShares.mu.
	used      atomic.Int64
	waiters   list.List // of *waiter
	evictions evictionRun

	// These are for Deliveries. unread is the size of the finished reads, and expected adds what the others may return.
	expected, unread atomic.Int64
}

// NewBudget returns a Budget of the given size.
func NewBudget(bytes int64) *Budget {
	s := &budgetShares{tenants: map[tenancy.Key]*Budget{}, users: map[string]*Budget{},
		retired: map[string]weak.Pointer[Budget]{}, queued: map[*Budget]struct{}{}}
	s.whole = &Budget{size: bytes, shares: s}
	return s.whole
}

// DrawOn makes the Budget a part of a broker's total, with a minimum, or the default one for 0. It is called before any
// use.
func (b *Budget) DrawOn(total *pool.Total, kind pool.Kind, minimum int64) {
	b.shares.claim = total.JoinWithMinimum(kind, minimum, b.shares.refresh)
}

// UseFreeMemory lets a Budget of unread responses exceed its size, up to half of what the other pools leave of the
// total. Nobody thus waits for slow clients while the broker has memory. It is called before any use.
func (b *Budget) UseFreeMemory() { b.shares.usesFree = true }

// Watch makes the Budget log when it refuses or evicts a client, and returns its gauge. It is called before any use.
func (b *Budget) Watch(name string, logger hclog.Logger) func() pool.Usage {
	b.shares.warning = pool.NewWarning(logger, name)
	return func() pool.Usage { return pool.Usage{Name: name, Used: b.used.Load(), Limit: b.size} }
}

func (b *Budget) warn() { b.shares.warning.Log("user", b.user) }

// Clamp returns what to reserve for n bytes. An item that is larger than the Budget takes all of it.
func (b *Budget) Clamp(n int64) int64 { return min(n, b.size) }

// Acquire waits for n bytes. Evict sees that it waits.
func (b *Budget) Acquire(ctx context.Context, n int64) error { return b.acquire(ctx, n, false) }

// acquire is Acquire. evicted says that the client's last transfer was evicted.
func (b *Budget) acquire(ctx context.Context, n int64, evicted bool) error {
	for level := b; level != nil; level = level.parent {
		err := level.await(ctx, n, evicted)
		if err != nil {
			b.releaseBelow(level, n)
			return err
		}
	}
	return nil
}

// TryAcquire takes n bytes if that needs no wait.
func (b *Budget) TryAcquire(n int64) bool {
	b.shares.mu.Lock()
	defer b.shares.mu.Unlock()
	for level := b; level != nil; level = level.parent {
		if !level.hasRoom(n) {
			return false
		}
	}
	b.take(n)
	return true
}

// Overdraw takes n bytes at once, even beyond the size. It is for memory that is already in use.
func (b *Budget) Overdraw(n int64) {
	b.shares.mu.Lock()
	defer b.shares.mu.Unlock()
	b.take(n)
}

// take needs budgetShares.mu.
func (b *Budget) take(n int64) {
	for level := b; level != nil; level = level.parent {
		level.used.Add(n)
	}
}

// Release returns n bytes.
func (b *Budget) Release(n int64) { b.releaseBelow(nil, n) }

func (b *Budget) releaseBelow(end *Budget, n int64) {
	b.shares.mu.Lock()
	defer b.shares.mu.Unlock()
	for level := b; level != end; level = level.parent {
		level.give(n)
	}
}

// Reserve takes n bytes, or returns ErrNoMemory after the timeout or the end of ctx. The wait is bounded because
// others may be waiting for what the caller already holds.
func (b *Budget) Reserve(ctx context.Context, n int64, timeout time.Duration) error {
	return b.reserve(ctx, n, timeout, false)
}

func (b *Budget) reserve(ctx context.Context, n int64, timeout time.Duration, evicted bool) error {
	if n == 0 || b.TryAcquire(n) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if b.acquire(ctx, n, evicted) != nil {
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			b.warn()
		}
		return ErrNoMemory
	}
	return nil
}

// reserveMore is Reserve for a caller that already holds bytes. If nobody else holds any, the caller may fill the whole
// size even while the total is short, because it would wait for itself.
func (b *Budget) reserveMore(ctx context.Context, held, n int64, timeout time.Duration) error {
	alone := held > 0 && b.shares.whole.used.Load() == held
	if alone && held+n <= b.size {
		b.Overdraw(n)
		return nil
	}
	return b.Reserve(ctx, n, timeout)
}

// Account is what one request or stream holds of a Budget. Its owner defers Close, so that no error or panic leaks
// memory. It is safe for concurrent use.
type Account struct {
	Budget *Budget
	held   atomic.Int64
}

// Reserve is Budget.Reserve. It must not be called after Close.
func (a *Account) Reserve(ctx context.Context, n int64, timeout time.Duration) error {
	err := a.Budget.reserveMore(ctx, a.Held(), n, timeout)
	if err == nil {
		a.held.Add(n)
	}
	return err
}

// ReserveAfterEviction is the first Reserve for a client whose last transfer was evicted. A run of evictions serves the
// newest waiter first, because that one has probably not stalled. This client therefore waits as the oldest.
func (a *Account) ReserveAfterEviction(ctx context.Context, n int64, timeout time.Duration) error {
	err := a.Budget.reserve(ctx, n, timeout, true)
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
