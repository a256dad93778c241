package dispatch

import (
	"cmp"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// idleAfter is when a waiting dispatcher drops its windows. It is also the pause after a failed read, and the longest
// time for which a step of the clock goes unnoticed.
const idleAfter = time.Second

// plan is what the dispatcher needs for its next round.
type plan struct {
	stop               bool
	replay, head, page record.Offset  // where to read each window; -1: nowhere
	scattered          []cursor.Range // if not empty, all that the replay window needs
	wait               time.Duration  // until a round is due without any news; 0: never
}

// windows has what was read for queued entries, for new ones, and for the pager.
type windows struct{ replay, head, page *window }

// moment is what a round knows of the time, the log and the cluster.
type moment struct {
	nowMs      int64
	start, end record.Offset
	paging     bool // the feature level allows pages
}

func (l *leader) moment() moment {
	offsets := l.log.Offsets()
	return moment{time.Now().UnixMilli(), offsets.LogStart, offsets.Stable,
		l.service.route.Metadata.Level() >= feature.PulsarDelays}
}

// dispatch reads the log without the lock, and delivers what it has read.
func (s *subscription) dispatch() {
	l, ctx := s.leader, s.leader.term.Context()
	timer := time.NewTimer(idleAfter)
	defer timer.Stop()
	var replay, head, page *window
	defer func() { l.service.drop(replay, head, page) }()
	entries := newEntryReader(s)
	defer entries.close()
	for !l.term.Over() {
		p := s.round(windows{replay, head, page}, l.moment())
		if p.stop {
			return
		}
		hasPositions := entries.prune()
		var replayErr, headErr, pageErr error
		if p.replay >= 0 {
			l.service.drop(replay)
			replay, replayErr = l.readHeld(ctx, p.replay, replayBytes,
				func(maxBytes int) *window { return entries.read(p.scattered, maxBytes) })
		}
		l.service.drop(page)
		page = nil
		if p.page >= 0 {
			page, pageErr = l.readHeld(ctx, p.page, readBytes, nil)
		}
		if p.head >= 0 {
			l.service.drop(head)
			head, headErr = l.readHeld(ctx, p.head, readBytes, nil)
		}
		if err := cmp.Or(replayErr, headErr, pageErr); err != nil {
			s.locked(s.endReservations)
			if wake.Pause(ctx, idleAfter) {
				l.service.route.Logger.Warn("a Pulsar subscription cannot read; will retry", "partition", l.tp,
					"subscription", s.name, "error", err)
			}
			continue
		}
		if replay.covers(p.replay) || head.covers(p.head) || page.covers(p.page) {
			continue
		}
		if l.service.tight() && (replay.large() || head.large()) {
			l.service.drop(replay, head)
			replay, head = nil, nil
		}
		if p.wait > 0 || hasPositions || replay != nil || head != nil && len(head.entries) > 0 {
			timer.Reset(cmp.Or(p.wait, idleAfter))
		}
		if s.await(p.head, timer) && cmp.Or(p.wait, idleAfter) == idleAfter {
			l.service.drop(replay, head)
			replay, head = nil, nil
		}
	}
}

// await waits for news, the timer, or a record at an offset that is not negative. It reports whether the timer fired.
func (s *subscription) await(from record.Offset, timer *time.Timer) bool {
	if from >= 0 {
		defer s.leader.log.Watch(from, record.ReadCommitted, s.news)()
	}
	select {
	case <-timer.C:
		return true
	case <-s.news:
	case <-s.leader.Done():
	}
	return false
}

// round delivers all that it can from the windows.
func (s *subscription) round(w windows, at moment) plan {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.consumers) == 0 {
		s.running = false
		return plan{stop: true}
	}
	if s.joined {
		s.joined = false
		s.rebalance()
	}
	s.acknowledgeBefore(at.start)
	s.rounds++
	s.largeRound = w.replay.large() || w.head.large() && (s.shared() || w.head.to > s.next)
	p, dueMs := plan{replay: -1, head: -1}, min(at.nowMs, s.pagesDueMs-1)
	for it, ok := s.delayed.Min(); ok && it.due <= dueMs; it, ok = s.delayed.Min() {
		s.enqueue(it)
	}
	pause := s.pauseLeft(at.nowMs)
	if s.shared() {
		p.replay = s.drainAll(w.replay, w.head, pause > 0)
	}
	if p.replay >= 0 {
		p.scattered = s.scattered()
	}
	next := s.next
	p.page = s.page(w.page, at)
	if s.advance(w.head, dueMs) {
		p.head = s.next
	}
	if s.next != next && (len(s.pages) > 0 || s.delayed.Len() > 0) { // the pager may have work now
		wake.Up(s.news)
	}
	if p.replay < 0 && (p.head < 0 || p.head >= at.end) {
		s.endReservations()
	}
	p.wait = s.nextRound(at.nowMs)
	if pause > 0 {
		p.wait = min(cmp.Or(p.wait, pause), pause)
	}
	return p
}

// pauseLeft returns for how long paused chunks still wait. A clock that has stepped back by idleAfter ends the pause.
func (s *subscription) pauseLeft(nowMs int64) time.Duration {
	if left := s.resumeMs - nowMs; left > 0 && left <= (chunkPause+idleAfter).Milliseconds() {
		return time.Duration(left) * time.Millisecond
	}
	return 0
}

// nextRound returns plan.wait.
func (s *subscription) nextRound(nowMs int64) time.Duration {
	dueMs := s.pagesDueMs
	if it, ok := s.delayed.Min(); ok {
		dueMs = min(dueMs, it.due)
	}
	switch {
	case dueMs == never && !s.full():
		return 0
	case dueMs <= nowMs: // a page waits for the consumers
		return idleAfter
	}
	return time.Duration(min(dueMs-nowMs, idleAfter.Milliseconds())) * time.Millisecond
}

// pick returns the available consumer with the highest priority that has waited longest, or nil.
func (s *subscription) pick() (best *consumer) {
	for _, c := range s.consumers {
		if (s.shared() || c == s.active) && (best == nil || c.req.Priority < best.req.Priority ||
			c.req.Priority == best.req.Priority && c.served < best.served) && c.available() {
			best = c
		}
	}
	return best
}

// drainAll delivers queued entries. It returns the first one that only lacks a window, or -1. While pausing, a paused
// chunk stops its queue.
func (s *subscription) drainAll(replay, head *window, pausing bool) record.Offset {
	first := s.drain(s.ready, nil, replay, head, pausing)
	for _, c := range s.consumers {
		if at := s.drain(c.waiting, c, replay, head, pausing); at >= 0 && (first < 0 || at < first) {
			first = at
		}
	}
	return first
}

// drain is drainAll for the queue of one consumer, or of any if owner is nil.
func (s *subscription) drain(q *items, owner *consumer, replay, head *window, pausing bool) record.Offset {
	for it, ok := q.Min(); ok; it, ok = q.Min() {
		if s.withholds(it.Range) {
			it.move(nil)
			continue
		}
		if it.chunk != 0 { // its message may have changed hands
			s.enqueue(it)
			if it.queue != q {
				wake.Up(s.news)
				continue
			}
		}
		if pausing && it.paused {
			break
		}
		c, w := owner, head
		if c == nil {
			c = s.pick()
		}
		if c == nil || !c.available() {
			break
		}
		if !w.covers(it.From) {
			w = replay
			if !w.covers(it.From) {
				return it.From
			}
		}
		if e := w.entryAt(it.From); e != nil && e.ID == it.From && s.wanted(e) {
			s.assign(it, c, c.send(w, *e, it.redeliveries))
		} else if s.open.Has(it) {
			s.split(it, w)
		}
	}
	return -1
}

// split replaces an item whose first record was compacted away by items for the records that are left.
func (s *subscription) split(it *item, w *window) {
	s.forget(it)
	s.dropSummary(it.From) // it may list many more removed messages, and each would cost a read
	from := it.From
	for _, e := range w.after(from) {
		if e.ID >= it.To {
			break
		}
		s.acknowledge(cursor.Range{From: from, To: e.ID})
		from = e.End()
		if s.wanted(&e) {
			if part := s.newItem(&e); !s.open.Has(part) {
				part.hash, part.redeliveries = it.hash, it.redeliveries
				s.track(part)
				s.enqueue(part)
			}
		}
	}
	s.acknowledge(cursor.Range{From: from, To: min(it.To, w.to)})
}

// advance delivers or queues the new entries of a window. It reports whether the consumers want more. Entries that
// are due after dueMs are delayed.
func (s *subscription) advance(w *window, dueMs int64) bool {
	for {
		c := s.pick()
		if c == nil || s.shared() && (s.full() || s.ready.Len() > 0) {
			return false
		}
		if s.stopsAtPage() {
			return false
		}
		s.next = c.nextVisible(s.acked.Missing(s.next))
		if !w.covers(s.next) {
			return true
		}
		rest := w.after(s.next)
		if len(rest) == 0 {
			s.acknowledge(cursor.Range{From: s.next, To: w.to})
			s.next = w.to
			continue
		}
		e := &rest[0]
		s.acknowledge(cursor.Range{From: s.next, To: e.ID})
		s.next = e.End()
		if s.wanted(e) {
			s.offer(w, e, c, dueMs)
		}
	}
}

// wanted acknowledges the records that an entry has lost, and reports whether any other is unacknowledged.
func (s *subscription) wanted(e *pulsar.Entry) bool {
	if len(e.Records) < e.Size {
		from := e.ID
		for i := range e.Records {
			s.acknowledge(cursor.Range{From: from, To: e.Records[i].Offset})
			from = e.Records[i].Offset + 1
		}
		s.acknowledge(cursor.Range{From: from, To: e.End()})
	}
	return s.acked.Missing(e.ID) < e.End()
}

// offer delivers or queues a new entry. c is the consumer whose turn it is.
func (s *subscription) offer(w *window, e *pulsar.Entry, c *consumer, dueMs int64) {
	it := s.newItem(e)
	if !s.shared() {
		if s.withholds(it.Range) || len(c.req.Ranges) > 0 && !c.covers(hashOf(&e.Records[0])) {
			return
		}
		e = c.visible(e)
		if e == nil {
			return
		}
		if messages := c.send(w, *e, 0); !s.full() {
			s.track(it)
			s.assign(it, c, messages)
		}
		return
	}
	if s.open.Has(it) {
		return
	}
	s.track(it)
	if s.withholds(it.Range) {
		return
	}
	if it.due > dueMs {
		it.move(s.delayed)
		return
	}
	q, owner := s.destination(it)
	if q == s.ready {
		owner = c
	}
	if owner != nil && q.Len() == 0 && owner.available() {
		s.assign(it, owner, owner.send(w, *e, 0))
	} else {
		it.move(q)
	}
}
