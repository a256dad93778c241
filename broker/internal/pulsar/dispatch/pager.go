package dispatch

import (
	"math"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/base/buggify"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A scheduled message costs an item, and a gap among the acknowledged offsets. A subscription with too many of them
// evicts the later ones to cursor.Pages, which are replicated with the acknowledgements. When a page is due, the
// dispatcher scans it again, in its summary or in the log, and loads the due messages and a few of the next ones.
//
//  1. An unacknowledged message is either missing from acked, or is held by a page. One command replicates a page
//     together with the acknowledged offsets of its span, so this also holds for a new leader.
//  2. No scheduled message is queued before an earlier one in the log that is due no later. Keys and chunks depend on
//     that. So due pages are loaded in sweeps from the lowest offset, each up to a fixed time, and an item that is due
//     after a page waits for the sweep to reach it.
//  3. Exclusive and Failover subscriptions ignore due times. They load each page completely when they reach it.

// never is later than any due time.
const never = math.MaxInt64

var evictDelayed = buggify.New("pulsar-pages", 4)

// pager is a subscription's work on its pages.
type pager struct {
	scan *scan // being read, or nil

	sweepMs int64         // up to which the current sweep loads; 0 between sweeps
	sweepAt record.Offset // the first span that it has not passed

	victims []record.Offset // the spans to evict, until keep delayed items are left
	keep    int
	triedMs int64 // when victims were chosen, until one was evicted; it delays the next attempt

	summaries map[record.Offset]summary // by the start of their span
}

// scan collects the scheduled messages in a part of one span.
type scan struct {
	cursor.Range
	at         record.Offset
	found      []*item
	evicts     bool
	summarized bool // a summary had all of it
}

func newScan(r cursor.Range) *scan { return &scan{Range: r, at: r.From} }

// collect continues a scan with a window, and reports whether the scan is complete.
func (s *subscription) collect(sc *scan, w *window) bool {
	if w.covers(sc.at) {
		entries := w.after(sc.at)
		for i := 0; i < len(entries) && entries[i].ID < sc.To; i++ {
			if e := &entries[i]; e.Size == 1 && dueOf(e) > 0 {
				it := s.newItem(e)
				it.due = dueOf(e)
				sc.found = append(sc.found, it)
			}
		}
		sc.at = w.to
	}
	return sc.at >= sc.To
}

// page evicts or loads at most one page. It returns where the log must be read for that, or -1.
func (s *subscription) page(w *window, at moment) record.Offset {
	s.shedSummaries()
	p := &s.pager
	if p.scan == nil && s.shared() && at.paging {
		p.scan = s.nextEviction(at)
	}
	if p.scan == nil {
		p.scan = s.nextLoad(at.nowMs)
	}
	if p.scan == nil {
		return -1
	}
	if !s.collect(p.scan, w) {
		return p.scan.at
	}
	switch {
	case p.scan.evicts:
		s.evict(p.scan, at.nowMs)
		s.summarize(p.scan)
	case s.shared():
		s.load(p.scan)
		s.summarize(p.scan)
	default:
		s.rewritePage(p.scan, never)
	}
	p.scan = nil
	wake.Up(s.news)
	return -1
}

// delayedLimit is how many delayed items the subscription may keep. They leave half of the broker's budget and half of
// the partition's ranges to the messages that are due.
func (s *subscription) delayedLimit() int {
	if evictDelayed.Fires() {
		return 1 // with 0, a single message would count as delayed in the statistics of a subscription without consumers
	}
	broker := s.leader.service
	ranges := s.leader.partitionRangesLimit()/2 - s.leader.machine.Ranges()
	room := min((broker.trackedLimit()/2-broker.tracked.Load())/itemBytes, ranges)
	return min(max(s.delayed.Len()+int(room), broker.openMin()/2), broker.delayedMax, s.leader.allowance().ranges/2)
}

func (s *subscription) nextEviction(at moment) *scan {
	p := &s.pager
	if s.delayed.Len() <= p.keep {
		p.victims = nil
	}
	if len(p.victims) == 0 && !recent(p.triedMs, at.nowMs) && s.delayed.Len() > s.delayedLimit() {
		p.victims, p.keep, p.triedMs = s.latestSpans(at.nowMs), s.delayed.Len()/2, at.nowMs
	}
	if len(p.victims) == 0 {
		return nil
	}
	span := cursor.SpanOf(p.victims[0])
	sc := s.resumeScan(cursor.Range{From: span.From, To: min(span.To, at.end)})
	sc.evicts, p.victims = true, p.victims[1:]
	return sc
}

// recent reports whether a time is less than idleAfter ago. It is false after the clock was set back.
func recent(thenMs, nowMs int64) bool {
	return thenMs <= nowMs && nowMs-thenMs < idleAfter.Milliseconds()
}

// latestSpans lists the spans with items that can be evicted, beginning with that of the item that is due last.
func (s *subscription) latestSpans(nowMs int64) (spans []record.Offset) {
	seen, crowded := map[record.Offset]bool{}, s.pagesFull()
	s.delayed.Descend(func(it *item) bool {
		if it.due <= nowMs {
			return false
		}
		if span := cursor.SpanOf(it.From).From; it.To-it.From == 1 && !seen[span] {
			seen[span] = true
			if !crowded || s.pages.At(span).Count > 0 {
				spans = append(spans, span)
			}
		}
		return true
	})
	return spans
}

func (s *subscription) evict(sc *scan, nowMs int64) {
	fromMs, before := nowMs+1, s.delayed.Len()
	if old := s.pages.At(sc.From); old.Count > 0 {
		fromMs = min(fromMs, old.DueMs)
	}
	s.rewritePage(sc, fromMs)
	if s.delayed.Len() < before {
		s.pager.triedMs = 0
	}
}

func (s *subscription) nextLoad(nowMs int64) *scan {
	if !s.shared() {
		if s.stopsAtPage() && len(s.acked) < s.leader.rangesLimit() {
			return newScan(s.pages[0].Range)
		}
		return nil
	}
	if s.pagesDueMs > nowMs || !s.wantsDue() {
		return nil
	}
	p := &s.pager
	if p.sweepMs == 0 || p.sweepMs > nowMs {
		p.sweepMs, p.sweepAt = nowMs, 0
	}
	for _, page := range s.pages.From(p.sweepAt) {
		if page.DueMs > p.sweepMs {
			continue
		}
		s.queueDue(page.To)
		if s.acked.Missing(s.next) >= page.To {
			return s.resumeScan(page.Range)
		}
		// The messages before the page are still being read. Those that have become due meanwhile may fill the memory.
		if !recent(p.sweepMs, nowMs) {
			p.sweepMs = 0
		}
		return nil
	}
	p.sweepMs, s.pagesDueMs = 0, firstDue(s.pages)
	wake.Up(s.news)
	return nil
}

// stopsAtPage reports whether an Exclusive or Failover subscription must load a page before it reads on.
func (s *subscription) stopsAtPage() bool {
	return !s.shared() && len(s.pages) > 0 && s.pages[0].From <= s.acked.Missing(s.next)
}

// wantsDue reports whether there is room or demand for more due messages.
func (s *subscription) wantsDue() bool {
	if s.open.Len()-s.delayed.Len() < s.leader.service.openMin()/2 {
		return true
	}
	return !s.full() && s.ready.Len() == 0 && s.pick() != nil
}

// load queues the due messages of a page. To read the page less often, it also takes the page's share of the items.
func (s *subscription) load(sc *scan) {
	page := s.pages.At(sc.From)
	later := []int64{never}
	for _, it := range sc.found {
		if it.due > s.pager.sweepMs && page.Holds(it.From, it.due) {
			later = append(later, it.due)
		}
	}
	slices.Sort(later)
	limit := s.delayedLimit()
	share := min(limit/max(len(s.pages), 1), max(limit-s.delayed.Len(), 0), len(later)-1)
	s.next = s.acked.Missing(s.next)
	s.rewritePage(sc, later[share])
	s.queueDue(sc.To)
	s.pager.sweepAt = cursor.SpanOf(sc.From).To
}

// queueDue queues the items before an offset that are due in the current sweep.
func (s *subscription) queueDue(before record.Offset) {
	var due []*item
	s.delayed.AscendLessThan(&item{due: s.pager.sweepMs + 1}, func(it *item) bool {
		if it.From < before {
			due = append(due, it)
		}
		return true
	})
	for _, it := range due {
		s.enqueue(it)
		wake.Up(s.news)
	}
}
