package dispatch

import (
	"context"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/proto/record"
)

// dueOf returns when an entry is due, in Unix ms. It is 0 for one that is not scheduled.
func dueOf(e *pulsar.Entry) int64 {
	due, _ := e.Records[0].DueAt()
	return min(max(due, 0), never-1)
}

func firstDue(pages cursor.Pages) int64 {
	due := int64(never)
	for _, p := range pages {
		due = min(due, p.DueMs)
	}
	return due
}

func (s *subscription) pagesFull() bool {
	return max(s.pagesSize, s.leader.machine.PagesSize()) >= s.leader.allowance().pages
}

// setCursor replaces the position of a subscription without consumers.
func (s *subscription) setCursor(c cursor.Cursor) {
	s.acked, s.unsaved, s.unsavedSpans = c.Acked, nil, nil
	s.pending = pending{}
	s.pages, s.pagesSize, s.pagesDueMs = c.Pages, c.Pages.Size(), firstDue(c.Pages)
	s.recharge()
}

func (s *subscription) firstUnacknowledged() record.Offset {
	return cursor.Cursor{Acked: s.acked, Pages: s.pages}.First()
}

// putPage replaces a page, and schedules its span for the next write.
func (s *subscription) putPage(p cursor.Page) {
	s.pagesSize += s.pages.Put(p)
	if p.Count > 0 {
		s.pagesDueMs = min(s.pagesDueMs, p.DueMs)
	} else {
		s.dropSummary(p.From)
	}
	s.recharge()
	s.saveSpan(p.From)
}

func (s *subscription) saveSpan(o record.Offset) {
	if !s.durable {
		return
	}
	if s.unsavedSpans == nil {
		s.unsavedSpans = map[record.Offset]bool{}
		s.leader.markDirty(s)
	}
	s.unsavedSpans[cursor.SpanOf(o).From] = true
}

// takeUnsaved returns the events that bring the replicated cursor up to date.
func (s *subscription) takeUnsaved() (events []cursor.Event) {
	if len(s.unsaved) > 0 {
		events = append(events, cursor.Event{Kind: cursor.Acknowledge, Name: s.name, Cursor: cursor.Cursor{Acked: s.unsaved}})
	}
	e := cursor.Event{Kind: cursor.SetPages, Name: s.name}
	for _, span := range slices.Sorted(maps.Keys(s.unsavedSpans)) {
		e.Pages = append(e.Pages, s.pages.At(span))
		for _, r := range s.acked.Within(cursor.SpanOf(span)) {
			e.Acked.Add(r)
		}
	}
	if len(e.Pages) > 0 {
		events = append(events, e)
	}
	s.unsaved, s.unsavedSpans = nil, nil
	return append(events, s.takeUnsavedPending()...)
}

// saveAgain schedules what an event of takeUnsaved has failed to write.
func (s *subscription) saveAgain(e cursor.Event) {
	if e.Kind == cursor.Acknowledge {
		s.save(e.Acked...)
	}
	if e.Kind == cursor.Prepare {
		s.prepareAgain(e)
	}
	for _, p := range e.Pages {
		s.saveSpan(p.From)
	}
}

// rewritePage makes the page of a scan hold exactly the waiting messages that are due at fromMs or later.
func (s *subscription) rewritePage(sc *scan, fromMs int64) {
	old := s.pages.At(sc.From)
	if old.From < sc.From || old.To > sc.To { // it has grown since the scan began
		return
	}
	page := cursor.Page{Range: cursor.Range{From: sc.From, To: sc.From}, DueMs: never}
	acked := s.acked.Within(sc.Range)
	var others []*item
	for _, it := range sc.found {
		switch held := old.Holds(it.From, it.due); {
		case it.due >= fromMs && (held || s.evictable(it)):
			if open, ok := s.open.Get(it); ok {
				s.forget(open)
			}
			acked.Add(it.Range)
			if page.Count == 0 {
				page.From = it.From
			}
			page.To, page.DueMs, page.Count = it.To, min(page.DueMs, it.due), page.Count+1
		case held:
			acked.Replace(it.Range, nil)
			s.reopen(it)
		default:
			others = append(others, it)
		}
	}
	for _, it := range others {
		if page.Holds(it.From, it.due) {
			page.Except.Add(it.Range)
		}
	}
	s.acked.Replace(sc.Range, acked)
	s.putPage(page)
	s.leader.service.pageWrites.Add(1)
}

// evictable reports whether a message outside the pages is delayed, or has yet to be read.
func (s *subscription) evictable(it *item) bool {
	if s.pending.overlaps(it.Range) {
		return false
	}
	if open, ok := s.open.Get(it); ok {
		return open.queue == s.delayed && open.Range == it.Range
	}
	return s.shared() && it.From >= s.next && s.acked.Missing(it.From) == it.From
}

// reopen has a message that has left its page tracked or read.
func (s *subscription) reopen(it *item) {
	if !s.shared() {
		s.next = min(s.next, it.From)
	} else if it.From < s.next && !s.open.Has(it) {
		s.track(it)
		it.move(s.delayed)
	}
}

// acknowledgePaged takes an entry out of its page, if one holds it. It returns false at the limit on pages.
func (s *subscription) acknowledgePaged(e *pulsar.Entry) bool {
	p, r := s.pages.At(e.ID), cursor.Range{From: e.ID, To: e.End()}
	if e.Size != 1 || !p.Holds(e.ID, dueOf(e)) {
		return true
	}
	if s.pagesFull() && p.Count > 1 && !p.Except.Touches(r) {
		return false
	}
	p.Except, p.Count = slices.Clone(p.Except), p.Count-1
	p.Except.Add(r)
	s.putPage(p)
	return true
}

// acknowledgeBefore acknowledges all offsets before end, in pages too.
func (s *subscription) acknowledgeBefore(end record.Offset) {
	s.acknowledge(cursor.Range{To: end})
	for len(s.pages) > 0 && s.pages[0].From < end {
		p := s.pages[0]
		if p.To <= end {
			p.Count = 0
		} else {
			p.From, p.Count = end, min(p.Count, int64(p.To-end))
		}
		s.putPage(p)
	}
}

// readPage scans a page outside the dispatcher. It takes the lock.
func (s *subscription) readPage(ctx context.Context, p cursor.Page) (*scan, error) {
	sc := newScan(p.Range)
	for sc.at < sc.To {
		w, err := s.leader.read(ctx, sc.at, readBytes)
		if err != nil {
			return nil, err
		}
		if !w.covers(sc.at) {
			return nil, errDeposed
		}
		s.locked(func() { s.collect(sc, w) })
	}
	return sc, nil
}

// expire acknowledges all offsets before end, and counts what that leaves of a page. It takes the lock.
func (s *subscription) expire(ctx context.Context, end record.Offset) error {
	var cut cursor.Page
	s.locked(func() {
		s.acknowledgeBefore(end)
		cut = s.pages.At(end)
	})
	sc, err := s.readPage(ctx, cut)
	s.locked(func() {
		if p := s.pages.At(end); err == nil && p.Count > 0 {
			s.dropSummary(end)
			s.rewritePage(sc, p.DueMs)
		}
	})
	return err
}

// after returns the offset that follows the first count unacknowledged messages in r. It takes the lock.
func (s *subscription) after(ctx context.Context, r cursor.Range, count int64) (record.Offset, error) {
	var c cursor.Cursor
	s.locked(func() { c = cursor.Cursor{Acked: slices.Clone(s.acked), Pages: slices.Clone(s.pages.From(r.From))} })
	skipped := s.leader.log.Gaps()
	for _, p := range c.Pages {
		n := c.Acked.CountMissing(cursor.Range{From: r.From, To: p.To}, skipped) + p.Count
		if n < count && r.From <= p.From {
			r.From, count = p.To, count-n
			continue
		}
		sc, err := s.readPage(ctx, p)
		if err != nil {
			return 0, err
		}
		for _, it := range sc.found {
			if p.Holds(it.From, it.due) {
				c.Acked.Replace(it.Range, nil)
			}
		}
		if c.Acked.CountMissing(cursor.Range{From: r.From, To: p.To}, skipped) >= count {
			break
		}
	}
	at := r.From
	for gap := range c.Acked.Gaps(r) {
		if count == 0 {
			break
		}
		n := min(count, skipped.Distance(gap.From, gap.To))
		at, count = skipped.Shift(gap.From, n), count-n
	}
	return at, nil
}
