package queue

import (
	"context"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

// scanBytes bounds what one Scan reads.
const scanBytes = 32 << 20

// scanPaged bounds the skipped messages on pages that one Scan visits.
const scanPaged = 4096

// Scan is Subscription.Scan for the queue's own group.
func (s *Service) Scan(
	ctx context.Context, from record.Offset, visit func(r *record.Record, deliveries int) bool,
) (next record.Offset, end bool, err error) {
	return s.Subscription("").Scan(ctx, from, visit)
}

// Scan calls visit for the ready and the locked messages, in the order of the log, from an offset on. It stops after
// visit has returned false, or when it has read enough. It returns where to continue, and whether that is the end.
// Scan replicates nothing.
func (sub Subscription) Scan(
	ctx context.Context, from record.Offset, visit func(r *record.Record, deliveries int) bool,
) (next record.Offset, end bool, err error) {
	s := sub.s
	if _, err := sub.lead(); err != nil {
		return 0, false, err
	}
	log, err := s.records()
	if err != nil {
		return 0, false, err
	}
	sc := &scan{settings: s.cfg.Settings(sub.name), open: map[record.Offset]int{}, visit: visit}
	s.cfg.Machine.view(sub.name, func(g *group, now int64) { sc.begin(g, now, from) })
	if err := sc.addPaged(log, from); err != nil {
		return from, false, err
	}
	unread := max(sc.passed.oldest(), from)
	var old finder
	for _, offset := range slices.Sorted(maps.Keys(sc.open)) {
		if offset >= unread {
			break
		}
		found, _, err := old.collect(ctx, log, []record.Offset{offset}, 1, 1)
		if err != nil || len(found) > 0 && !sc.offer(&found[0]) {
			return min(offset, sc.horizon), false, err
		}
	}
	next, err = new(shelf).walk(ctx, log, unread, readBytes, sc.offer)
	return min(next, sc.horizon), !sc.stopped && sc.horizon == maxOffset, err
}

// scan is one call of Scan.
type scan struct {
	settings Settings
	now      int64
	passed   group                 // only next and lanes
	open     map[record.Offset]int // the number of each message's current or next delivery; 0 if it is on a page
	pages    []page                // of skipped messages
	horizon  record.Offset         // later messages are left to the next Scan
	visit    func(*record.Record, int) bool
	bytes    int
	stopped  bool
}

func (s *scan) begin(g *group, now int64, from record.Offset) {
	s.now, s.passed = now, group{next: g.next, lanes: maps.Clone(g.lanes)}
	s.pages = slices.DeleteFunc(g.skippedPages(), func(p page) bool { return p.skipped.end <= from })
	for _, m := range g.due {
		switch {
		case m.offset < from || m.discarded():
		case m.held(now):
			s.open[m.offset] = int(m.given().Count)
		case m.free <= now && !s.settings.dead(m, now):
			s.open[m.offset] = int(m.deliveries()) + 1
		}
	}
}

// addPaged adds the first skipped messages on pages.
func (s *scan) addPaged(log Records, from record.Offset) error {
	offsets, err := withPages(log, s.pages, nil, from, scanPaged)
	for _, offset := range offsets {
		s.open[offset] = 0
	}
	s.horizon = maxOffset
	if len(offsets) == scanPaged {
		s.horizon = offsets[scanPaged-1] + 1
	}
	return err
}

// offer returns false if the record is left to the next Scan.
func (s *scan) offer(r *record.Record) bool {
	s.stopped = s.stopped || r.Offset >= s.horizon
	if s.stopped {
		return false
	}
	count, visible := s.open[r.Offset]
	if count == 0 && (visible || r.Offset >= s.passed.next || s.passed.inLane(r)) {
		m := message{facts: s.settings.facts(r)}
		count, visible = 1, s.settings.Filter.Match(r) && s.settings.due(r) <= s.now && !s.settings.expired(&m, s.now)
	}
	s.bytes += FramedSize(r)
	s.stopped = visible && !s.visit(r, count) || s.bytes >= scanBytes
	return true
}
