package queue

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/filter"
)

const (
	// A subscription lists up to matchesMax matches. While the partition lists matchesTotal, or its tenant is
	// beyond its share of memory, it lists up to matchesMin.
	matchesMin, matchesMax, matchesTotal = 16, 10_000, 2_000_000
	// matchesPerCharge is how many matches are charged at a time, to keep the shared counters off the path of each.
	matchesPerCharge = 256
	// matchWait is how long a call waits for a cursor to reach the end of the log.
	matchWait = time.Second
	// refreshAtOnce is how many groups an update refreshes before it lets receivers have the lock.
	refreshAtOnce = 64
)

// matcher lists the offsets that match each filtered subscription of a partition. Its cursors (cursor.go) read the log
// for all of them together. Nothing is replicated. A list is a fact about a filter and a range of the log, so it stays
// true whatever happens to the group. Outside that range, a receive reads the log itself.
type matcher struct {
	t        *term
	watchers atomic.Int64 // calls of Watch that rely on the cursors

	mu      sync.Mutex // before the term's and the machine's
	loaded  bool
	subs    map[string]*subscription
	index   filter.Index[*subscription] // those that have a cursor
	cursors []*cursor
	queued  set[*subscription] // waiting for a cursor
	freed   chan struct{}      // closed when a cursor ends; nil if none has queued since the last one did
	stalled bool               // the queued ones have waited too long
	awaited set[*subscription]
	listed  int // the matches of all subscriptions
	charged int // the part of listed that the term's account knows of

	// review has the groups that the next advance must look at. Any other follower of the floor has a cursor, and has no
	// match before it.
	review   set[string]
	advances uint64 // of the machine, as far as review accounts for them
}

// subscription has all matches of a filter between from and known().
type subscription struct {
	name     string
	filter   filter.Filter
	from, to record.Offset
	matches  []record.Offset // ascending; elements never change, since callers share them
	pruned   int             // elements of the array before matches

	cursor *cursor // nil while the list is full, or the subscription is queued
	handle filter.Handle

	progress chan struct{} // closed when the list is good enough for wanted
	wanted   record.Offset
}

func (s *subscription) known() record.Offset {
	if s.cursor == nil {
		return s.to
	}
	return max(s.to, s.cursor.at)
}

// indexed says whether a group with these settings uses the matcher. Lanes count records that do not match.
func (s *Settings) indexed(name string) bool {
	return s.FanOut && name != "" && !s.Filter.All() && !s.Priorities && s.Saved.IsZero()
}

// track brings subscriptions up to date with their groups and settings, and finds cursors for them. It reads both
// under m.mu, so a subscription never goes back to an older filter.
func (m *matcher) track(log Records, names ...string) {
	if !m.loaded { // all at once, so that they share their cursors
		m.loaded, names = true, m.t.s.cfg.Machine.names()
		slices.Sort(names) // settings are found faster in order
	}
	offsets := log.Offsets()
	var unplaced []*subscription
	for _, name := range names {
		if s := m.refresh(name, offsets.LogStart); m.needsCursor(s) {
			delete(m.queued, s)
			unplaced = append(unplaced, s)
		}
	}
	m.place(unplaced, offsets.Stable)
}

func (m *matcher) needsCursor(s *subscription) bool {
	return s != nil && s.cursor == nil && (!m.queued[s] || m.stalled) && len(s.matches) < matchesMin/2
}

// refreshAll returns the names of the subscriptions that need a cursor.
func (m *matcher) refreshAll(log Records, names []string) (unplaced []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.track(log)
	start := log.Offsets().LogStart
	for _, name := range names {
		if m.needsCursor(m.refresh(name, start)) {
			unplaced = append(unplaced, name)
		}
	}
	return unplaced
}

// refresh returns nil if the group does not use the matcher.
func (m *matcher) refresh(name string, start record.Offset) *subscription {
	settings, at, s := m.t.s.cfg.Settings(name), m.t.s.cfg.Machine.position(name), m.subs[name]
	next, indexed := max(at.next, start), settings.indexed(name) && at.exists && !at.lanes
	if s != nil && (!indexed || s.filter.Text() != settings.Filter.Text() || next < s.from) {
		m.detach(s)
		delete(m.subs, name)
		m.listed, s = m.listed-len(s.matches), nil
		m.charge()
	}
	if !indexed {
		if at.follows {
			m.review.add(name)
		}
		return nil
	}
	if s == nil {
		if m.subs == nil {
			m.subs = map[string]*subscription{}
		}
		s = &subscription{name: name, filter: settings.Filter}
		m.subs[name] = s
		m.review.add(name)
	}
	if c := s.cursor; c != nil && next > s.known() && (c.failing || next-c.at > nearby) {
		m.detach(s) // the group has jumped ahead, and need not wait for this cursor
	}
	s.to = max(s.to, next)
	m.prune(s, next)
	return s
}

// prune forgets the matches before an offset.
func (m *matcher) prune(s *subscription, next record.Offset) {
	passed, _ := slices.BinarySearch(s.matches, next)
	s.from, s.matches, m.listed = max(s.from, next), s.matches[passed:], m.listed-passed
	m.charge()
	if s.pruned += passed; s.pruned > len(s.matches) {
		s.matches, s.pruned = append([]record.Offset(nil), s.matches...), 0
	}
}

// detach stops the listing of matches.
func (m *matcher) detach(s *subscription) {
	if c := s.cursor; c != nil {
		s.to, s.cursor = s.known(), nil
		m.index.Remove(s.handle)
		if delete(c.members, s); len(c.members) == 0 {
			wake.Up(c.wake)
		}
	}
	delete(m.queued, s)
	m.release(s)
	m.announce(s)
}

// announce tells everyone who relies on a subscription having no matches.
func (m *matcher) announce(s *subscription) {
	m.review.add(s.name)
	m.t.notify(s.name)
}

// add lists a match, and reports whether there is room for more.
func (m *matcher) add(s *subscription, offset record.Offset) bool {
	if s.matches, s.to, m.listed = append(s.matches, offset), offset+1, m.listed+1; len(s.matches) == 1 {
		m.announce(s)
	}
	m.charge()
	crowded := m.listed >= matchesTotal || m.t.account.Pressure() > WithinShare
	return len(s.matches) < matchesMin || len(s.matches) < matchesMax && !crowded
}

// charge follows each change of listed.
func (m *matcher) charge() {
	rounded := m.listed - m.listed%matchesPerCharge
	m.t.account.Add(int64(rounded-m.charged) * matchCharge)
	m.charged = rounded
}

// live says that a cursor will list further matches.
func (m *matcher) live(s *subscription) bool {
	return s.cursor != nil && !s.cursor.failing || m.queued[s] && !m.stalled
}

// enough says that a caller who wants the matches before end should stop waiting.
func (m *matcher) enough(s *subscription, end record.Offset) bool {
	return s.known() >= end || !m.live(s) || len(s.matches) > 0 && end-s.known() > nearby
}

func (m *matcher) release(s *subscription) {
	if s.progress != nil {
		close(s.progress)
		s.progress = nil
		delete(m.awaited, s)
	}
}

func (m *matcher) snapshot(s *subscription, end record.Offset) matchList {
	if s == nil {
		return matchList{end: end}
	}
	return matchList{filter: s.filter.Text(), from: s.from, to: s.known(), end: end, offsets: s.matches, live: m.live(s)}
}

// matchesOf returns a group's matches before end, or as many as are known after matchWait.
func (s *Service) matchesOf(ctx context.Context, log Records, name string, end record.Offset) matchList {
	t := s.cfg.Machine.leader.Load()
	if t == nil || name == "" || withheld(log) {
		return matchList{end: end}
	}
	if settings := s.cfg.Settings(name); !settings.indexed(name) {
		return matchList{end: end}
	}
	for deadline := time.Now().Add(matchWait); ; {
		list, progress := t.matcher.poll(log, name, end)
		if progress == nil {
			return list
		}
		select {
		case <-progress:
			continue
		case <-time.After(time.Until(deadline)):
		case <-t.Context().Done():
		case <-ctx.Done():
		}
		list, _ = t.matcher.poll(log, name, end)
		return list
	}
}

// poll returns what is known, and a channel if it is worth waiting for more.
func (m *matcher) poll(log Records, name string, end record.Offset) (matchList, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.track(log, name)
	s := m.subs[name]
	if s == nil || m.enough(s, end) {
		return m.snapshot(s, end), nil
	}
	if s.wanted = min(s.wanted, end); s.progress == nil {
		s.progress, s.wanted = make(chan struct{}), end
		m.awaited.add(s)
	}
	if s.cursor != nil {
		wake.Up(s.cursor.wake)
	}
	return m.snapshot(s, end), s.progress
}

// watch has the cursors read new records without delay, until cancel is called.
func (m *matcher) watch() (cancel func()) {
	if m.watchers.Add(1) == 1 {
		m.mu.Lock()
		defer m.mu.Unlock()
		for _, c := range m.cursors {
			wake.Up(c.wake)
		}
	}
	return sync.OnceFunc(func() { m.watchers.Add(-1) })
}

// update tracks groups that may have changed, and has the next advance review them. It sorts the names by the next
// record that each group needs, so that a caller reads each batch once.
func (m *matcher) update(log Records, names []string) {
	var unplaced []string
	slices.Sort(names)
	for part := range slices.Chunk(names, refreshAtOnce) {
		unplaced = append(unplaced, m.refreshAll(log, part)...)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.track(log, unplaced...) // together, so that they share their cursors
	type needed struct {
		name   string
		offset record.Offset
	}
	order := make([]needed, len(names))
	for i, name := range names {
		order[i] = needed{name, m.t.s.cfg.Machine.position(name).next}
		if s := m.subs[name]; s != nil {
			m.review.add(name)
			order[i].offset = m.snapshot(s, 0).first(s.from)
		}
	}
	slices.SortFunc(order, func(a, b needed) int { return cmp.Compare(a.offset, b.offset) })
	for i := range order {
		names[i] = order[i].name
	}
}
