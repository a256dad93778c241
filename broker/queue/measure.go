package queue

import (
	"context"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Measure is Count for monitoring. It writes nothing and reads no records, so a new message counts as ready even if it
// is delayed or a duplicate. For a filtered subscription it waits for the matches until ctx ends.
func (s *Service) Measure(ctx context.Context, name string) (Counts, error) {
	log, err := s.records()
	if err != nil {
		return Counts{}, err
	}
	offsets := log.Offsets()
	return s.count(name, offsets.LogStart, s.matchesOf(ctx, log, name, offsets.Stable), new(tally)), nil
}

// Estimate calls visit with an upper bound of the backlog of each subscription that has begun. It ignores filters and
// settings, so it is cheap for many subscriptions. visit must not block or call the Service.
func (s *Service) Estimate(offsets record.Offsets, visit func(name string, backlog int64)) {
	m, gaps := s.cfg.Machine, s.gaps()
	m.mu.RLock()
	defer m.mu.RUnlock()
	for name, g := range m.groups {
		if name == "" {
			continue
		}
		unread := gaps.Distance(max(m.floor.next(g), offsets.LogStart), offsets.Stable)
		backlog := unread + int64(g.openCount()) + g.waiting()
		for i := range g.pages {
			backlog += int64(g.pages[i].left)
		}
		visit(name, backlog)
	}
}

// gaps returns the gaps that recoveries have left in the log, if the log can tell.
func (s *Service) gaps() record.Gaps {
	if log, ok := s.cfg.Records().(interface{ Gaps() record.Gaps }); ok {
		return log.Gaps()
	}
	return record.Gaps{}
}
