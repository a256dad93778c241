package server

import (
	"container/list"
	"io"
	"time"
)

// A pool has room for few large messages. If each of hundreds of stalled clients kept its place for the whole
// TransferTime, the clients behind them would wait for minutes. So a run of evictions shortens that time for the same
// user, and lets new requests pass the waiting ones. The oldest transfer always has the whole time. If it succeeds, the
// clients were slow and not stalled, and the run ends.
const (
	// evictStep is the interval of the checks. The time of a transfer is counted in steps, which stretch when the broker
	// itself is short of processor time.
	evictStep = 100 * time.Millisecond
	// Every evictionsPerHalving evictions of a run halve the time, up to halvingsMax times.
	evictionsPerHalving, halvingsMax = 4, 4
	// runGap is the time without an eviction that ends a run.
	runGap = 5 * time.Second
	// slowTransfer is the duration from which a transfer that succeeds ends a run.
	slowTransfer = 3 * evictStep
)

// transfer is a wait for a client that holds a part of a Budget.
type transfer struct {
	share        *Budget
	conn         io.Closer
	began        time.Time
	allowed, age time.Duration // age is valid only during the checks
	evicted      bool
}

// evictionRun counts the recent evictions from one share.
type evictionRun struct {
	count int
	last  time.Time
}

func (r *evictionRun) halvings() int {
	if r.count < evictionsPerHalving || time.Since(r.last) > runGap {
		return 0
	}
	return min(r.count/evictionsPerHalving, halvingsMax)
}

func (r *evictionRun) add() {
	if time.Since(r.last) > runGap {
		r.count = 0
	}
	r.count++
	r.last = time.Now()
}

// Evict closes conn if others wait for the Budget at any time from after on, unless stop was called before. No timer
// runs while nobody waits.
func (b *Budget) Evict(conn io.Closer, after time.Duration) (stop func()) {
	s, t := b.shares, &transfer{share: b, conn: conn, began: time.Now(), allowed: after}
	s.mu.Lock()
	defer s.mu.Unlock()
	place := s.transfers.PushBack(t)
	s.startChecks()
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.transfers.Remove(place)
		if !t.evicted && t.age >= slowTransfer {
			b.evictions = evictionRun{}
		}
	}
}

// needsChecks and startChecks need mu.
func (s *budgetShares) needsChecks() bool { return len(s.queued) > 0 && s.transfers.Len() > 0 }

func (s *budgetShares) startChecks() {
	if s.checking || !s.needsChecks() {
		return
	}
	s.checking = true
	for place := s.transfers.Front(); place != nil; place = place.Next() {
		t := place.Value.(*transfer)
		t.age = time.Since(t.began)
	}
	time.AfterFunc(evictStep, s.check)
}

func (s *budgetShares) check() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, place := range s.ageTransfers() {
		t := s.transfers.Remove(place).(*transfer)
		t.evicted = true
		t.share.evictions.add()
		go func() { // closing TLS can wait for a stalled client
			t.share.warn()
			_ = t.conn.Close()
		}()
	}
	s.checking = s.needsChecks()
	if s.checking {
		time.AfterFunc(evictStep, s.check)
	}
}

// ageTransfers adds a step to each transfer, and returns those that others have waited for too long.
func (s *budgetShares) ageTransfers() (overdue []*list.Element) {
	hasOlder := map[*Budget]bool{}
	for place := s.transfers.Front(); place != nil; place = place.Next() {
		t := place.Value.(*transfer)
		t.age = min(t.age+evictStep, time.Since(t.began))
		allowed := t.allowed
		if hasOlder[t.share] {
			allowed >>= t.share.evictions.halvings()
		}
		hasOlder[t.share] = true
		if t.age >= max(allowed, evictStep) && t.share.wanted() {
			overdue = append(overdue, place)
		}
	}
	return overdue
}
