package queue

import (
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

// movesAtOnce keeps an advance below eventBytes.
const movesAtOnce = 2000

// advance moves the filtered subscriptions past the records before end that they reject. Those in active have just had
// commands, and are left for later, since a move would make their next Take stale. It reports whether more is to do.
//
// The settings are synchronised after end was read. So no record is skipped by a filter that was replaced before the
// record was written.
func (t *term) advance(log Records, end record.Offset, active set[string]) (more bool) {
	if !t.matcher.behind(end) {
		return false
	}
	if !t.s.cfg.Sync(t.Context()) {
		return true
	}
	// The lock keeps a group from being replaced by another one of its name.
	_ = withLock(t.Context(), t.replacing, func() error {
		changed := t.changedSettings()
		for _, name := range changed {
			t.revisit(name)
		}
		for _, ev := range t.matcher.plan(log, end, changed, active) {
			if res, err := t.propose(t.Context(), ev); err != nil || res.Stale {
				t.matcher.doubt()
				break // the floor must not rise unless all moves were applied
			}
		}
		return nil
	})
	return t.matcher.behind(end)
}

// behind says that an advance may have something to do.
func (m *matcher) behind(end record.Offset) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.t.s.cfg.Machine.currentFloor()
	return len(m.review) > 0 || f.advances != m.advances || f.followers > 0 && f.at < end || m.needsLedger(f)
}

// needsLedger says that a first advance pays off even if no group has a filter.
func (m *matcher) needsLedger(f floor) bool {
	return f.advances == 0 && m.t.s.SubscriberCount() > manyGroups
}

// doubt has the next advance review all groups.
func (m *matcher) doubt() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.review.add(m.t.s.cfg.Machine.names()...)
}

// plan returns the events of an advance. Only the last one raises the floor.
func (m *matcher) plan(log Records, end record.Offset, changed []string, active set[string]) (events []*advance) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.t.s.cfg.Machine.currentFloor()
	if m.review.add(changed...); f.advances != m.advances {
		m.review.add(m.t.s.cfg.Machine.names()...)
	}
	m.track(log, changed...)
	to, start := m.nextFloor(f.at, end), log.Offsets().LogStart
	var moves []move
	for name := range m.review.take() {
		at, s := m.t.s.cfg.Machine.position(name), m.subs[name]
		if s != nil {
			m.prune(s, max(at.next, start)) // a follower's list must be empty, so that its next match is announced
		}
		list := m.snapshot(s, end).since(max(at.next, start))
		mv := move{name: name, from: at.next, to: max(at.next, min(list.first(list.from), end))}
		mv.follow = list.idle() && s.cursor != nil && mv.to >= to
		if at.follows && !mv.follow {
			moves = append(moves, mv)
		}
		switch {
		case s == nil, at.follows && mv.follow:
		case active[name], len(list.offsets) == 0 && !mv.follow:
			m.review.add(name)
		case !at.follows && (mv.follow || mv.to > mv.from):
			moves = append(moves, mv)
		}
	}
	m.advances = f.advances
	if len(moves) == 0 && (f.followers == 0 || to == f.at) && !m.needsLedger(f) {
		return nil
	}
	for len(events) == 0 || len(moves) > 0 {
		n := min(len(moves), movesAtOnce)
		events, moves = append(events, &advance{after: m.advances, moves: moves[:n]}), moves[n:]
		m.advances++
	}
	events[len(events)-1].floor = to
	return events
}

// nextFloor is where the largest cursor has arrived. The members of cursors behind it need a review.
func (m *matcher) nextFloor(at, end record.Offset) record.Offset {
	if len(m.cursors) == 0 {
		return at
	}
	largest := slices.MaxFunc(m.cursors, func(a, b *cursor) int { return len(a.members) - len(b.members) })
	to := max(at, min(largest.at, end))
	for _, c := range m.cursors {
		if to > at && c.at < to {
			for s := range c.members {
				m.review.add(s.name)
			}
		}
	}
	return to
}
