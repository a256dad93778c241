package queue

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// cursorsMax bounds the cursors of a partition.
	cursorsMax = 16
	// nearby is a number of offsets that a cursor reads in a moment.
	nearby = 10_000
	// cursorPause is how long records may stay unread while no receiver waits. Larger reads cost less.
	cursorPause = 100 * time.Millisecond
)

// cursor reads the log for its members, on a goroutine that ends when it has none. Usually a partition has one, at the
// end of the log. Subscriptions that are behind get others, which merge when they meet. matcher.mu guards a cursor.
type cursor struct {
	at      record.Offset // only its goroutine changes it
	members set[*subscription]
	failing bool // the last read has failed, so the members read for themselves
	wake    chan struct{}
}

// place gives subscriptions a cursor. Each takes one that at most doubles its way to the end of the log, so together
// the new cursors read at most twice as much as the first.
func (m *matcher) place(subs []*subscription, end record.Offset) {
	slices.SortFunc(subs, func(a, b *subscription) int { return cmp.Compare(a.to, b.to) })
	for _, s := range subs {
		c := m.cursorFor(min(s.to, end), max(end-s.to, nearby)) // a cursor beyond the end would not merge
		if c == nil {
			if !slices.ContainsFunc(m.cursors, func(c *cursor) bool { return c.failing }) { // else none may end soon
				m.enqueue(s)
			}
			continue
		}
		s.cursor, s.handle = c, m.index.Add(s.filter, s)
		c.members.add(s)
	}
}

// enqueue has a subscription wait for a cursor. A replay can take hours, so unless one ends within matchWait, the
// queued subscriptions read for themselves meanwhile.
func (m *matcher) enqueue(s *subscription) {
	if m.queued.add(s); m.freed != nil {
		return
	}
	freed := make(chan struct{})
	m.freed = freed
	_ = m.t.start(func() { // it fails only if the term is over
		select {
		case <-time.After(matchWait):
			m.stall(freed)
		case <-freed:
		case <-m.t.Context().Done():
		}
	})
}

func (m *matcher) stall(freed chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.freed != freed {
		return
	}
	m.stalled = true
	for s := range m.queued {
		m.release(s)
		m.announce(s)
	}
}

// cursorFor finds or starts a cursor up to detour before an offset. It returns nil if there are too many.
func (m *matcher) cursorFor(at, detour record.Offset) (best *cursor) {
	for _, c := range m.cursors {
		usable := c.at == at || c.at < at && at-c.at <= detour && !c.failing
		if usable && (best == nil || c.at > best.at) {
			best = c
		}
	}
	if best != nil || len(m.cursors) >= cursorsMax {
		return best
	}
	c := &cursor{at: at, wake: make(chan struct{}, 1)}
	m.cursors = append(m.cursors, c)
	_ = m.t.start(func() { m.run(c) }) // it fails only if the term is over
	return c
}

func (m *matcher) run(c *cursor) {
	for ctx, expected := m.t.Context(), false; ctx.Err() == nil; {
		log, err := m.t.s.records()
		if err != nil {
			wake.Pause(ctx, cursorPause)
			continue
		}
		was, offsets := c.at, log.Offsets()
		next, err := m.read(c, log, offsets)
		if err != nil && log.Offsets().LogStart > max(was, offsets.LogStart) { // retention has overtaken the read
			continue
		}
		switch {
		case !m.arrive(c, was, next, offsets.Stable, err):
			return
		case err != nil:
			wake.Pause(ctx, tendEvery)
		case c.at >= offsets.Stable:
			// A log that is closing reports records that it does not have.
			expected = m.idle(c, log, m.watchers.Load() == 0 || expected && c.at == was)
		}
	}
}

// idle waits for a record, and returns false if something else has ended the wait.
func (m *matcher) idle(c *cursor, log Records, pause bool) bool {
	if pause {
		select {
		case <-time.After(cursorPause):
		case <-c.wake:
			return false
		case <-m.t.Context().Done():
		}
	}
	appended := make(chan struct{}, 1)
	defer log.Watch(c.at, record.ReadCommitted, appended)()
	select {
	case <-appended:
		return true
	case <-c.wake:
	case <-m.t.Context().Done():
	}
	return false
}

var errEmptyRead = errors.New("a read before the end of the log returned nothing")

// read lists the matches in the next part of the log, and returns where that part ends.
func (m *matcher) read(c *cursor, log Records, offsets record.Offsets) (record.Offset, error) {
	from := max(c.at, offsets.LogStart)
	if from >= offsets.Stable {
		return from, nil
	}
	batches, read, err := readVisible(m.t.Context(), log, from, readBytes)
	if read.Release != nil {
		defer read.Release()
	}
	if err != nil || read.Next <= from {
		return from, cmp.Or(err, errEmptyRead)
	}
	for _, batch := range batches {
		if err := m.match(c, batch); err != nil {
			return from, err
		}
	}
	return read.Next, nil
}

// match moves the cursor with each record, so that no subscription joins it behind a record that it has passed.
func (m *matcher) match(c *cursor, batch []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return record.Walk(batch, batchBytesMax, func(r *record.Record) error {
		if r.Offset < c.at {
			return nil
		}
		var full []*subscription
		m.index.Match(r, func(s *subscription) {
			if s.cursor == c && r.Offset >= s.to && !m.add(s, r.Offset) {
				full = append(full, s)
			}
		})
		c.at = r.Offset + 1
		for _, s := range full {
			m.detach(s)
		}
		return nil
	})
}

// arrive completes a read from was to next. It returns false if the cursor has ended.
func (m *matcher) arrive(c *cursor, was, next, end record.Offset, err error) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil && !c.failing && !m.t.Over() {
		m.t.s.cfg.Logger.Debug("could not read the log for filtered subscriptions; will retry",
			"partition", m.t.s.cfg.Partition.Name(), "offset", c.at, "error", err)
		for s := range c.members {
			m.announce(s)
		}
		for s := range m.queued.take() {
			m.detach(s)
		}
	}
	c.at, c.failing = max(c.at, next), err != nil
	for s := range m.awaited {
		if m.enough(s, s.wanted) {
			m.release(s)
		}
	}
	if len(m.awaited) == 0 {
		m.awaited = nil
	}
	if m.merge(c, was); len(c.members) > 0 {
		return true
	}
	m.cursors = slices.DeleteFunc(m.cursors, func(other *cursor) bool { return other == c })
	if m.freed != nil {
		close(m.freed)
		m.freed, m.stalled = nil, false
	}
	m.place(slices.Collect(maps.Keys(m.queued.take())), end)
	return false
}

// merge hands the members of c to a larger cursor that it has reached or just overtaken.
func (m *matcher) merge(c *cursor, was record.Offset) {
	for _, other := range m.cursors {
		if other == c || other.at < was || other.at > c.at || other.failing != c.failing {
			continue
		}
		if wake.Up(other.wake); len(other.members) < len(c.members) {
			continue // the other one merges
		}
		for s := range c.members.take() {
			s.to, s.cursor = s.known(), other
			other.members.add(s)
		}
		return
	}
}
