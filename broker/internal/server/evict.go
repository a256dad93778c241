package server

import (
	"container/list"
	"io"
	"net"
	"time"
)

// A pool has room for few large messages. If each of hundreds of stalled clients kept its place for the whole
// TransferTime, the clients behind them would wait for minutes. So during a run of evictions, a transfer of the same
// user may stand still for only a part of that time, and the newest request is served first. The oldest transfer always
// has the whole time. If it needs more than the others get, and succeeds, the clients were slow and not stalled, and
// the run ends.
const (
	// evictStep is the interval of the checks. The time of a transfer is counted in steps, which stretch when the broker
	// itself is short of processor time.
	evictStep = 100 * time.Millisecond
	// Every evictionsPerHalving evictions of a run halve the time, up to halvingsMax times.
	evictionsPerHalving, halvingsMax = 4, 3
	// runGap is the time without an eviction that ends a run.
	runGap = 8 * time.Second
	// slowTransfer is the duration from which any transfer that succeeds ends a run.
	slowTransfer = time.Second
	// socketBytes is more than small socket buffers take from the broker while their client reads nothing.
	socketBytes = 512 << 10
)

// transfer is a wait for a client that holds a part of a Budget.
type transfer struct {
	share        *Budget
	conn         io.Closer
	reclaim      func() // replaces the closing of conn: see Reclaim
	began        time.Time
	allowed, age time.Duration // age is valid only during the checks
	pause        time.Duration // is allowed instead, if the client may be working: see EvictReader
	evicted      bool
	// spared says that the transfer has stood still for longer than its run allows, while it was the oldest.
	spared bool
	// moved counts the connection's bytes, and movedAt is the age at which that count last changed.
	moved   uint64
	movedAt time.Duration
}

// noteProgress looks whether the client has sent or read anything since the last call. Input that the broker has not
// read counts too, because a broker that lacks processor time lets the socket fill, and the client can then send no
// more. A few acknowledgements do not count, because a stalled reader may have left them there.
func (t *transfer) noteProgress() {
	nc, _ := t.conn.(net.Conn)
	c := ownConn(nc)
	if c == nil {
		return
	}
	socket := socketOf(c)
	if moved := bytesMoved(socket); moved != t.moved || bytesUnread(socket) > SmallRequest {
		t.moved, t.movedAt = moved, t.age
	}
}

// mayBeWorking reports whether the client has read messages, on which it may be working while it reads no others.
func (t *transfer) mayBeWorking() bool {
	nc, _ := t.conn.(net.Conn)
	c := ownConn(nc)
	return c != nil && c.footprint.written.Load() > socketBytes
}

// succeeded is for a transfer that has ended. Its connection may have been closed because of another transfer.
func (t *transfer) succeeded() bool {
	c, ours := t.conn.(*Conn)
	return !t.evicted && !(ours && c.closed.Load())
}

// wasSlow reports whether a run may have taken transfers like this one for stalled.
func (t *transfer) wasSlow() bool { return t.age >= slowTransfer || t.spared }

// evictionRun counts the recent evictions from one share.
type evictionRun struct {
	count int
	last  time.Time
	// admitted counts the waiters that were served.
	admitted uint
}

func (r *evictionRun) active() bool { return r.count > 0 && time.Since(r.last) <= runGap }

// newestIsNext leaves every fourth turn to the oldest waiter, so that an endless run starves nobody.
func (r *evictionRun) newestIsNext() bool { return r.active() && r.admitted%4 != 3 }

func (r *evictionRun) halvings() int {
	if !r.active() {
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
	return b.watchTransfer(&transfer{share: b, conn: conn, began: time.Now(), allowed: after})
}

// EvictReader is Evict for messages that the client has to read. Many consumers do not read while they work on an
// earlier message, so one that has read before has at least StallTimeout. It has already used some of its time.
func (b *Budget) EvictReader(conn io.Closer, after, used time.Duration) (stop func()) {
	return b.watchTransfer(&transfer{share: b, conn: conn, began: time.Now(), allowed: after - used,
		pause: StallTimeout - used})
}

// Reclaim is Evict for data that can be read again. It calls release, and the client stays connected. A call that has
// already been scheduled can still follow stop.
func (b *Budget) Reclaim(release func(), after time.Duration) (stop func()) {
	return b.watchTransfer(&transfer{share: b, reclaim: release, began: time.Now(), allowed: after})
}

func (b *Budget) watchTransfer(t *transfer) (stop func()) {
	s := b.shares
	s.mu.Lock()
	defer s.mu.Unlock()
	place := s.transfers.PushBack(t)
	s.startChecks()
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.transfers.Remove(place)
		if t.succeeded() && t.wasSlow() {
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
		if t.reclaim != nil {
			go t.reclaim()
			continue
		}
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
		if halvings := t.share.evictions.halvings(); halvings > 0 {
			t.noteProgress()
			shortened := min(allowed, t.movedAt+allowed>>halvings)
			if hasOlder[t.share] {
				allowed = shortened
			} else if t.age >= shortened {
				t.spared = true
			}
		}
		if t.mayBeWorking() {
			allowed = max(allowed, t.pause)
		}
		hasOlder[t.share] = true
		if t.age >= max(allowed, evictStep) && t.share.wanted() {
			overdue = append(overdue, place)
		}
	}
	return overdue
}
