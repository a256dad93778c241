package dispatch

import (
	"cmp"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// A merger cannot know which partition gets the next message, so together its feeds have more credit than the client.
//
//  1. While the client can take messages and none waits, each feed that has used its credit gets more.
//  2. Messages wait in their feeds, and go to the client in the order of the feeds' deliveries.
//  3. Those that have waited for surplusWait are returned to their partitions, where other consumers get them.
//  4. The feeds that returned messages then get credit one at a time, before all others. Otherwise the nearest
//     partition would always answer first, and a slow client would read no other.
//
// A feed also returns its waiting messages when the client requeues an earlier one, which keeps the partition's order.

const (
	// surplusWait is how long a message waits for a client that cannot take it.
	surplusWait = 200 * time.Millisecond
	// turnWait is how long a feed that has returned messages is the only one to get credit.
	turnWait = 50 * time.Millisecond
)

// feed receives the messages of one part. The merger's mutex guards it.
type feed struct {
	m        *merger
	c        *consumer
	received int64
	burst    int // the size of the last delivery, or 0 after messages were returned
	waiting  []mq.Delivery
	since    time.Time // when waiting last was empty

	// These say in which lists of the schedule the feed is.
	spent, owed, rewinding bool
}

// schedule says which feeds deliver, get credit or return their messages next.
type schedule struct {
	ready     []*feed // have waiting messages
	spent     []*feed // need credit
	owed      []*feed // have returned messages, and wait for a turn
	rewinding []*feed // have to return their messages
	turn      *feed
	turnEnds  time.Time
}

// clientFlow is the credit and the drain of a merger's client.
type clientFlow struct {
	passed, allowed int64
	deferred        *int64   // an Allow that waits for the end of the drain
	drained         []func() // the callbacks of Drain
	drainAsked      bool     // the feeds do not know of the last Drain yet
	drainRound      int
	draining        int // feeds that have not finished the round
}

// Deliver implements mq.Receiver.
func (f *feed) Deliver(_ mq.Consumer, deliveries []mq.Delivery) {
	m := f.m
	defer wake.Up(m.news)
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(f.waiting) == 0 {
		f.since = time.Now()
		m.ready = append(m.ready, f)
	}
	f.waiting = append(f.waiting, deliveries...)
	f.received += int64(len(deliveries))
	f.burst = len(deliveries)
	if m.turn == f {
		m.turn = nil
	}
	m.needsCredit(f)
	if m.stopped {
		f.returnWaiting()
	}
}

// Cancelled implements mq.Receiver.
func (f *feed) Cancelled(reason string) { f.m.fail(reason) }

// returnWaiting gives the waiting messages back to their partition, and withdraws the feed's credit.
func (f *feed) returnWaiting() {
	if len(f.waiting) > 0 {
		f.m.ready = slices.DeleteFunc(f.m.ready, func(other *feed) bool { return other == f })
	}
	f.c.locked(func() {
		f.c.allowNext(f.received)
		f.c.pause(f.waiting)
	})
	f.waiting, f.burst = nil, 0
}

func (s *schedule) needsCredit(f *feed) {
	if !f.spent {
		f.spent = true
		s.spent = append(s.spent, f)
	}
}

func (s *schedule) rewind(f *feed) {
	if !f.rewinding {
		f.rewinding = true
		s.rewinding = append(s.rewinding, f)
	}
}

func (m *merger) allow(total int64) {
	defer wake.Up(m.news)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.drained != nil {
		m.deferred = new(total)
	} else {
		m.allowed = total
	}
}

func (m *merger) drain(done func()) {
	defer wake.Up(m.news)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped {
		m.d.spawn(func() {
			if m.d.await(m.d.ctx, m.done) == nil {
				m.call(done)
			}
		})
		return
	}
	m.drained = append(m.drained, done)
	m.drainAsked = true
	m.allowDeferred()
}

func (c *clientFlow) allowDeferred() {
	if c.deferred != nil {
		c.allowed, c.deferred = *c.deferred, nil
	}
}

// capacity is the number of messages that the client could take if it held a given number.
func (m *merger) capacity(held int) int {
	n := cmp.Or(m.info.Prefetch, heldMax) - held
	if m.info.Pull {
		n = int(min(int64(n), m.allowed-m.passed))
	}
	return max(n, 0)
}

// step is what run has to do outside the merger's mutex, in this order.
type step struct {
	rewind     *feed
	deliveries []mq.Delivery
	calls      []func()
	last       bool
	wait       time.Duration // for news, if there is nothing to do; 0: no limit
}

// run makes all calls of the receiver, until the consumer stops.
func (m *merger) run() {
	defer close(m.done)
	timer := time.NewTimer(surplusWait)
	defer timer.Stop()
	for m.d.ctx.Err() == nil {
		s := m.nextStep()
		if s.rewind != nil {
			m.finishRewind(s.rewind)
			continue
		}
		if s.deliveries != nil {
			m.call(func() { m.receiver.Deliver(m.first, s.deliveries) })
		}
		for _, call := range s.calls {
			m.call(call)
		}
		if s.last {
			return
		}
		var timeout <-chan time.Time
		if s.wait > 0 {
			timer.Reset(s.wait)
			timeout = timer.C
		}
		select {
		case <-m.news:
		case <-timeout:
		case <-m.d.ctx.Done():
		}
	}
}

func (m *merger) call(f func()) {
	_ = m.d.route.Contain("queue consumer", f) // a panic is logged
}

func (m *merger) nextStep() (s step) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped {
		return m.lastStep()
	}
	if len(m.rewinding) == 0 && m.capacity(m.unsettled) == 0 {
		m.rewindSurplus()
	}
	if len(m.rewinding) > 0 {
		return step{rewind: m.rewinding[0]}
	}
	s.deliveries = m.pass()
	room := m.capacity(m.unsettled)
	if room > 0 {
		s.wait = m.takeTurns(room)
	}
	if s.wait > 0 {
		return s
	}
	if m.drained != nil {
		s.calls = m.continueDrain(room)
	}
	switch {
	case len(m.ready) > 0:
		s.wait = max(surplusWait-time.Since(m.ready[0].since), time.Nanosecond)
	case m.drained == nil && m.capacity(m.unsettled) > 0:
		m.grant()
	}
	return s
}

func (m *merger) lastStep() step {
	s := step{last: true}
	if reason := m.reason; reason != "" {
		s.calls = append(s.calls, func() { m.receiver.Cancelled(reason) })
	}
	s.calls = append(s.calls, m.drained...)
	m.drained = nil
	return s
}

func (m *merger) rewindSurplus() {
	for _, f := range m.ready {
		if time.Since(f.since) >= surplusWait {
			m.rewind(f)
		}
	}
}

// finishRewind holds the proxy's lock on deliveries. So no message that has passed the consumer's check for a pause is
// still on its way to the feed, where it would overtake the returned ones.
func (m *merger) finishRewind(f *feed) {
	f.c.p.delivering.Lock()
	defer f.c.p.delivering.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rewinding = m.rewinding[1:]
	f.rewinding = false
	f.returnWaiting()
	if m.turn == f {
		m.turn = nil
	}
	if !f.owed {
		f.owed = true
		m.owed = append(m.owed, f)
	}
	m.drainAsked = m.drained != nil // the feed has lost its credit for the drain
}

// pass removes the waiting messages that the client can take.
func (m *merger) pass() (out []mq.Delivery) {
	room := m.capacity(m.unsettled)
	for len(out) < room && len(m.ready) > 0 {
		f := m.ready[0]
		n := min(room-len(out), len(f.waiting))
		out = append(out, f.waiting[:n]...)
		m.noteUnwritten(f, sizeOf(f.waiting[:n]))
		clear(f.waiting[:n])
		f.waiting = f.waiting[n:]
		if len(f.waiting) == 0 {
			f.waiting = nil
			m.ready = m.ready[1:]
		}
	}
	m.unsettled += len(out)
	m.passed += int64(len(out))
	return out
}

func (m *merger) noteUnwritten(f *feed, bytes int) {
	if last := len(m.unwritten) - 1; last >= 0 && m.unwritten[last].feed == f {
		m.unwritten[last].bytes += bytes
	} else if bytes > 0 {
		m.unwritten = append(m.unwritten, unwritten{f, bytes})
	}
}

// takeTurns gives credit to the next feed that has returned messages. It returns the rest of that feed's turn, or 0.
func (m *merger) takeTurns(room int) time.Duration {
	if m.turn == nil && len(m.owed) > 0 {
		m.turn, m.turnEnds = m.owed[0], time.Now().Add(turnWait)
		m.owed = m.owed[1:]
		m.turn.owed = false
		m.turn.allow(room)
	}
	if m.turn != nil {
		if left := time.Until(m.turnEnds); left > 0 {
			return left
		}
		m.endTurns()
	}
	return 0
}

// grant gives each feed that has used its credit an equal share, or more if its last delivery was large. One busy
// partition can then fill the client.
func (m *merger) grant() {
	most := m.capacity(0)
	share := (most + len(m.feeds) - 1) / len(m.feeds)
	for _, f := range m.spent {
		f.spent = false
		f.allow(min(max(share, 2*f.burst), most))
	}
	m.spent = m.spent[:0]
}

// endTurns follows a turn without a message. Other consumers have then probably taken what all feeds returned.
func (s *schedule) endTurns() {
	for _, f := range s.owed {
		f.owed = false
		s.needsCredit(f)
	}
	s.owed, s.turn = nil, nil
}

func (f *feed) allow(more int) {
	f.c.locked(func() { f.c.allowNext(f.received + int64(more)) })
}

// continueDrain returns the callbacks of Drain when the client has no room left, or all feeds are drained.
func (m *merger) continueDrain(room int) (done []func()) {
	if room > 0 && m.drainAsked {
		m.drainFeeds(room)
	}
	if room > 0 && m.draining > 0 {
		return nil
	}
	done = m.drained
	m.drained, m.drainAsked, m.allowed = nil, false, m.passed
	m.allowDeferred()
	wake.Up(m.news) // the client may have room again
	return done
}

func (m *merger) drainFeeds(room int) {
	m.drainAsked, m.draining = false, len(m.feeds)
	m.drainRound++
	round := m.drainRound
	for _, f := range m.feeds {
		f.c.locked(func() {
			f.c.drained = nil // of an earlier round
			f.c.deferred = new(f.received + int64(room))
			f.c.beginDrain(func() { m.feedDrained(f, round) })
		})
	}
}

func (m *merger) feedDrained(f *feed, round int) {
	defer wake.Up(m.news)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.needsCredit(f)
	if round == m.drainRound {
		m.draining--
	}
}
