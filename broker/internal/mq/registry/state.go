package registry

import (
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/wire"
)

// state is the replicated state.
type state struct {
	version uint64 // counts the commands that changed an entry
	entries map[Key]*Entry
	leases  map[uint64]*lease // by epoch, which is the version that began the lease

	// These are derived from entries.
	children map[Key]map[*Entry]struct{}
	outgoing map[Key]int // bindings by source
	counts   [kinds]int
	bytes    int

	changes []byte // of the running command
	history history
}

type lease struct {
	broker api.BrokerID
	slots  [slots]struct {
		sequence uint64
		outcome  Outcome
	}
}

func newState() *state {
	return &state{entries: map[Key]*Entry{}, leases: map[uint64]*lease{}, children: map[Key]map[*Entry]struct{}{},
		outgoing: map[Key]int{}}
}

// step applies a command, and returns its encoded changes.
func (s *state) step(c Command) (result, []byte) {
	outcome := s.once(c)
	changes := s.changes
	if s.changes = nil; changes != nil {
		s.version++
	}
	return result{outcome, s.version}, changes
}

// once executes a command unless it is a retry.
func (s *state) once(c Command) Outcome {
	if c.Kind == Lease {
		return s.changeLease(c)
	}
	l := s.leases[c.epoch]
	if l == nil || c.sequence < l.slots[c.slot].sequence {
		return expired
	}
	slot := &l.slots[c.slot]
	if c.sequence > slot.sequence {
		slot.sequence = c.sequence
		if c.Verb == Create || c.Verb == Put {
			slot.outcome = s.store(c)
		} else {
			slot.outcome = s.delete(c)
		}
	}
	return slot.outcome
}

func (s *state) changeLease(c Command) Outcome {
	old := s.entries[c.Key]
	if old == nil && c.Owner.Epoch != 0 || old != nil && old.Owner.Epoch != c.Owner.Epoch {
		return Conflict
	}
	if old != nil {
		s.remove(old)
	}
	if c.Verb == beginLease {
		c.Owner.Epoch = s.version + 1
		s.link(c.Entry)
		s.changes = putChange(s.changes, Change{Entry: c.Entry})
	}
	return Done
}

func (s *state) store(c Command) Outcome {
	old, growth := s.entries[c.Key], c.size()
	switch {
	case !s.hasParents(c.Entry):
		return Conflict
	case old == nil:
		if len(s.entries) >= MaxEntries || c.Kind == VHost && s.counts[VHost] >= MaxVHosts ||
			c.Kind == Policy && s.counts[Policy] >= MaxPolicies {
			return Full
		}
	case *old == c.Entry:
		return Done
	case old.ID != c.ID, c.Verb == Create && old.Revision >= c.Revision, c.Verb == Put && old.Owner != c.Owner:
		return Conflict
	default:
		growth -= old.size()
	}
	if growth > 0 && s.bytes+growth > MaxBytes {
		return Full
	}
	if old != nil {
		s.unlink(old)
	}
	s.link(c.Entry)
	s.changes = putChange(s.changes, Change{Entry: c.Entry})
	return Done
}

func (s *state) hasParents(e Entry) bool {
	return !slices.ContainsFunc(e.Parents(), func(k Key) bool {
		p := s.entries[k]
		return p == nil || k.Kind == Lease && p.Owner.Epoch != e.Owner.Epoch || k.Kind == Queue && p.ID != e.ID
	})
}

func (s *state) delete(c Command) Outcome {
	e := s.entries[c.Key]
	if e == nil || e.ID != c.ID {
		return Done
	}
	if c.Verb == DeleteUnused && s.outgoing[c.Key] > 0 {
		return InUse
	}
	for child := range s.children[c.Key] {
		if child.Kind == Queue && child.Owner.Epoch == 0 {
			return Conflict // the sender must delete the durable queue's topic first
		}
	}
	s.remove(e)
	return Done
}

// remove removes an entry, all that depend on it, and the auto-delete exchanges that this leaves unused.
func (s *state) remove(first *Entry) {
	for work := []*Entry{first}; len(work) > 0; work = work[1:] {
		e := work[0]
		if s.entries[e.Key] == nil {
			continue
		}
		s.unlink(e)
		s.changes = putChange(s.changes, Change{Entry: *e, Removed: true})
		work = append(work, slices.SortedFunc(maps.Keys(s.children[e.Key]), byKey)...)
		if x := s.entries[e.source()]; e.isBinding() && x != nil && x.AutoDelete && s.outgoing[x.Key] == 0 {
			work = append(work, x)
		}
	}
}

func byKey(a, b *Entry) int { return a.Compare(b.Key) }

func (s *state) link(e Entry) {
	s.entries[e.Key] = &e
	s.count(&e, 1)
	for _, p := range e.Parents() {
		if s.children[p] == nil {
			s.children[p] = map[*Entry]struct{}{}
		}
		s.children[p][&e] = struct{}{}
	}
	if e.Kind == Lease {
		s.leases[e.Owner.Epoch] = &lease{broker: e.Owner.Broker}
	}
}

func (s *state) unlink(e *Entry) {
	delete(s.entries, e.Key)
	s.count(e, -1)
	for _, p := range e.Parents() {
		if delete(s.children[p], e); len(s.children[p]) == 0 {
			delete(s.children, p)
		}
	}
	if e.Kind == Lease {
		delete(s.leases, e.Owner.Epoch)
	}
}

func (s *state) count(e *Entry, n int) {
	s.counts[e.Kind] += n
	s.bytes += n * e.size()
	if source := e.source(); e.isBinding() {
		if s.outgoing[source] += n; s.outgoing[source] == 0 {
			delete(s.outgoing, source)
		}
	}
}

func (s *state) encode() []byte {
	entries := slices.SortedFunc(maps.Values(s.entries), byKey)
	return wire.PutList(wire.PutUint([]byte{format}, s.version), entries, func(b []byte, e *Entry) []byte {
		if b = putEntry(b, *e); e.Kind == Lease {
			for _, slot := range s.leases[e.Owner.Epoch].slots {
				b = append(wire.PutUint(b, slot.sequence), byte(slot.outcome))
			}
		}
		return b
	})
}

func parseState(b []byte) (*state, error) {
	s := newState()
	r := wire.NewReader(b)
	readEnum[uint8](&r, format, format+1)
	s.version = r.Uint()
	var last Key
	for range r.Count(1) {
		e := readEntry(&r)
		badLease := e.Kind == Lease && (e.Owner.Epoch > s.version || s.leases[e.Owner.Epoch] != nil)
		if r.Err() != nil || e.Compare(last) <= 0 || !s.hasParents(e) || badLease {
			r.Fail("an entry that is out of order or inconsistent")
			break
		}
		s.link(e)
		if last = e.Key; e.Kind == Lease {
			l := s.leases[e.Owner.Epoch]
			for i := range l.slots {
				l.slots[i].sequence, l.slots[i].outcome = r.Uint(), readEnum(&r, Done, outcomes)
			}
		}
	}
	return s, r.End()
}
