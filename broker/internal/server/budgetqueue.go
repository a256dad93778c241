package server

import (
	"container/list"
	"context"
)

// The functions of this file work on one level of a Budget. All but await, enqueue, withdraw and refresh need
// budgetShares.mu.

// waiter is a request for bytes. ready is closed when it has them.
type waiter struct {
	bytes int64
	ready chan struct{}
	// passed is what TryAcquireAhead has granted while this waiter was the first.
	passed int64
}

// grownBytesMax bounds a Budget that uses free memory. It is what responses may take without a memory limit.
const grownBytesMax = 512 << 20

// limit is the size, less while the broker's total is short, or more after UseFreeMemory. The shares change in
// proportion.
func (b *Budget) limit() int64 {
	whole := b.shares.whole
	limit := b.shares.claim.Limit(whole.size, whole.used.Load())
	if b.shares.usesFree {
		limit = max(limit, min(b.shares.claim.Spare(whole.used.Load()), grownBytesMax))
	}
	if b == whole {
		return limit
	}
	return shareOf(limit, b.factor)
}

// fits lets an empty Budget take an item of up to its size, so that a shortage cannot block a large message for ever.
func (b *Budget) fits(n int64) bool {
	used := b.used.Load()
	return used == 0 && n <= b.size || used+n <= b.limit()
}

func (b *Budget) hasRoom(n int64) bool { return b.waiters.Len() == 0 && b.fits(n) }

func (b *Budget) give(n int64) {
	left := b.used.Add(-n)
	if left < 0 {
		panic("server: a Budget got back more than was taken")
	}
	b.admit()
}

// admit serves the waiters as far as there is room: in order, but mostly the newest during a run of evictions.
func (b *Budget) admit() {
	for b.waiters.Len() > 0 {
		first := b.waiters.Front()
		if b.evictions.newestIsNext() { // most of those that have waited longer have probably stalled too
			first = b.waiters.Back()
		}
		w := first.Value.(*waiter)
		if !b.fits(w.bytes) {
			return
		}
		b.used.Add(w.bytes)
		b.waiters.Remove(first)
		b.evictions.admitted++
		close(w.ready)
	}
	delete(b.shares.queued, b)
}

func (b *Budget) await(ctx context.Context, n int64, evicted bool) error {
	if n > b.size { // it never fits, and must not hold up the others
		<-ctx.Done()
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	place := b.enqueue(n, evicted)
	if place == nil {
		return nil
	}
	select {
	case <-place.Value.(*waiter).ready:
		return nil
	case <-ctx.Done():
		b.withdraw(place)
		return ctx.Err()
	}
}

// enqueue returns nil if it could take the bytes at once.
func (b *Budget) enqueue(n int64, evicted bool) *list.Element {
	s := b.shares
	s.mu.Lock()
	defer s.mu.Unlock()
	if b.hasRoom(n) {
		b.used.Add(n)
		return nil
	}
	place := b.waiters.PushBack(&waiter{bytes: n, ready: make(chan struct{})})
	if evicted && b.evictions.active() {
		b.waiters.MoveToFront(place)
	}
	s.queued[b] = struct{}{}
	b.admit()
	s.startChecks()
	return place
}

func (b *Budget) withdraw(place *list.Element) {
	b.shares.mu.Lock()
	defer b.shares.mu.Unlock()
	w := place.Value.(*waiter)
	select {
	case <-w.ready:
		b.give(w.bytes)
	default:
		b.waiters.Remove(place)
		b.admit()
	}
}

// wanted reports whether a client waits for what others hold of the Budget or one of its parents.
func (b *Budget) wanted() bool { return b != nil && (b.waitsForClients() || b.parent.wanted()) }

// refresh gives waiters the room that other pools have returned to the total, and reports the bytes in use.
func (s *budgetShares) refresh() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	for b := range s.queued {
		b.admit()
	}
	return s.whole.used.Load()
}
