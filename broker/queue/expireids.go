package queue

import (
	"cmp"
	"slices"
	"time"
)

// A group forgets old deduplication IDs when it remembers new ones. Under a memory limit, the leader also expires the
// IDs of idle groups. Otherwise these would keep their tenant's share, and refused sends would stay refused.

const (
	expireIDsEvery  = 5 * time.Second
	expireIDsAtOnce = 64 // groups
)

// idExpiry is what a tender knows of the groups with deduplication IDs.
type idExpiry struct {
	next   time.Time
	newest map[string]newestID
}

// newestID is a group's last ID, and when the leader first saw it there, in Unix ms.
type newestID struct {
	Seen
	sinceMs int64
}

// expireIDs reports whether IDs are left that may expire without news. The settings must be confirmed.
func (r *tender) expireIDs(log Records) (more bool) {
	t, e := r.t, &r.expiry
	if t.s.cfg.Machine.ids.Load() == 0 {
		e.newest = nil
		return false
	}
	if time.Now().Before(e.next) {
		return true
	}
	names, known := t.s.cfg.Machine.withIDs(), e.newest
	e.next = time.Now().Add(expireIDsEvery)
	e.newest = make(map[string]newestID, len(names))
	proposals := 0
	for _, name := range names {
		e.newest[name] = known[name]
		if proposals == expireIDsAtOnce {
			continue
		}
		proposed, idle := r.expireIDsOf(log, name)
		more = more || idle || proposed
		if proposed {
			proposals++
		}
	}
	return more
}

// expireIDsOf expires the IDs of one group. idle says that the group has passed all messages.
func (r *tender) expireIDsOf(log Records, name string) (proposed, idle bool) {
	t := r.t
	select { // a group that is set back meanwhile needs its old IDs
	case t.replacing <- struct{}{}:
		defer func() { <-t.replacing }()
	case <-t.Context().Done():
		return false, false
	}
	settings, end := t.s.cfg.Settings(name), log.Offsets().HighWatermark
	var ev *Take
	t.s.cfg.Machine.view(name, func(g *group, now int64) {
		if len(g.seen.order) == 0 {
			return
		}
		now = settings.believedTime(now)
		newest, before := g.seen.lastTwo()
		if r.expiry.newest[name].Seen != newest || r.expiry.newest[name].sinceMs == 0 {
			r.expiry.newest[name] = newestID{newest, now}
		}
		// The window is in the time of the records, which a producer may choose. With a backlog that time stands still.
		// Without one it goes on from the newest ID, so a producer with old timestamps also gets its whole window.
		reached := min(newest.At, before.At)
		idle = g.next >= end
		if idle {
			reached = later(newest.At, max(now-r.expiry.newest[name].sinceMs, 0))
		}
		forget := min(now, reached) - settings.Dedup.Milliseconds() - seenSlackMs
		if settings.Dedup == 0 || newest == (Seen{}) {
			forget = never
		}
		if forget > newest.At { // the command must spare later IDs that a Take adds before it is applied
			latest := slices.MaxFunc(g.seen.order, func(a, b Seen) int { return cmp.Compare(a.At, b.At) })
			forget = min(forget, later(latest.At, 1))
		}
		if g.seen.order[0].At < forget {
			// The format has no Forget without an ID. No message has the zero ID.
			ev = &Take{Group: name, Seen: []Seen{{At: newest.At}}, Forget: forget}
		}
	})
	if ev == nil {
		return false, idle
	}
	_, _ = t.propose(t.Context(), ev) // the next sweep tries again
	return true, idle
}

// lastTwo returns the last two IDs that belong to messages. A missing one is zero.
func (s *seenIDs) lastTwo() (newest, before Seen) {
	for i := len(s.order) - 1; i >= 0; i-- {
		switch id := s.order[i]; {
		case id.ID == [16]byte{}:
		case newest == Seen{}:
			newest = id
		default:
			return newest, id
		}
	}
	return newest, before
}

// withIDs lists the groups that have deduplication IDs, in no order.
func (m *Machine) withIDs() (names []string) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for name, g := range m.groups {
		if len(g.seen.order) > 0 {
			names = append(names, name)
		}
	}
	return names
}
