package dispatch

import (
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// selective reports whether it matters which consumer gets a message.
func (h *home) selective() bool { return h.grouped || len(h.filters) > 0 }

// seat is a consumer's place in a plan.
type seat struct {
	member   *member
	filter   uint64 // 0: none
	priority int32
	credit   int
	waited   uint64 // member.turn

	used int
	turn uint64
}

// plan assigns the messages of one Take to consumers. It is an mq.Picker that works on a copy of the roster, so the
// store can call it without the home's mutex.
type plan struct {
	id      uint64 // unique within a process, because labels outlast a home
	version uint64 // of the roster
	lowest  int32  // among the priorities of the seats
	filters []*filter
	history history
	newest  uint64 // the highest ID among the filters of the seats
	// answeredFrom is the ID from which on a label with digests answers for all filters of the seats. byDigest has the
	// highest ID among those filters that require each digest.
	answeredFrom uint64
	byDigest     map[uint32]uint64
	seats        map[*member]*seat
	plain        []*seat // those without a filter
	byFilter     map[uint64][]*seat
	owners       map[groupID]*member
	recovering   bool // the owners are not all known yet

	stepsLeft int // of selectors; without any, the plan wants no more messages
	// cutOff is the first offset that is left to the next plan. The home lowers it while the store uses the plan.
	cutOff atomic.Int64

	clock    *uint64 // home.refusals
	turns    uint64
	moved    map[groupID]*member // overrides owners; nil for a closed group
	assigned map[int64]*member   // by offset
}

// newPlan must not be called while the store uses another plan.
func (h *home) newPlan(members []*member) *plan {
	h.updateOwners()
	p := &plan{
		version: h.version, filters: slices.Collect(maps.Values(h.filters)), owners: h.owners, recovering: h.recovering(),
		seats: make(map[*member]*seat, len(members)), byFilter: map[uint64][]*seat{}, turns: h.turns,
		stepsLeft: math.MaxInt, clock: &h.refusals, lowest: math.MaxInt32, history: h.history,
		byDigest: map[uint32]uint64{},
	}
	h.plans++
	p.id = h.d.serial.Add(1)
	p.cutOff.Store(math.MaxInt64)
	for _, m := range members {
		if m.planned == 0 || m.planned != h.plans-1 {
			m.unsureUntil = h.refusals
		}
		m.planned = h.plans
		s := &seat{member: m, priority: m.info.Priority, credit: m.credit(), waited: m.turn}
		if f := h.filters[m.info.Selector]; f != nil {
			s.filter, p.newest, p.byFilter[f.id] = f.id, max(p.newest, f.id), append(p.byFilter[f.id], s)
			p.answeredFrom = max(p.answeredFrom, cmp.Or(f.digestsFrom, f.id))
			if f.digestsFrom > 0 {
				p.byDigest[f.equality.Digest] = max(p.byDigest[f.equality.Digest], f.id)
			}
		} else {
			p.plain = append(p.plain, s)
		}
		p.seats[m] = s
		p.lowest = min(p.lowest, s.priority)
	}
	p.Reset()
	return p
}

// cutOffPlan keeps later messages from the plan in use if a member that has become ready is new or has a higher
// priority. Cancelling the Take alone is not enough, because the store finishes its pass over the log.
func (h *home) cutOffPlan(m *member) {
	if h.taking == nil || h.taking.plan == nil {
		return
	}
	if p := h.taking.plan; m.planned == 0 || m.info.Priority > p.lowest {
		p.cutOff.Store(min(p.cutOff.Load(), int64(h.replica.Offsets().Stable)))
		h.taking.cancel() // or a long search would go on to refuse each new message
	}
}

func (p *plan) Reset() {
	p.moved, p.assigned = map[groupID]*member{}, map[int64]*member{}
	for _, s := range p.seats {
		s.used, s.turn = 0, s.waited
	}
}

func (p *plan) Wants(stored any) bool {
	if stored == (cutOffLabel{p.id}) {
		return false
	}
	l, ok := stored.(label)
	return p.stepsLeft > 0 && (!ok || p.outdates(&l) || p.seatFor(&l) != nil)
}

// outdates reports whether a filter may match although the label does not list it: the filter is new and the digests do
// not rule it out, or it ran out of steps and has more of them now.
func (p *plan) outdates(l *label) bool {
	switch {
	case l.sharedBy > len(p.filters):
		return true
	case l.newest >= p.newest:
		return false
	case l.digests == "" || l.newest < p.answeredFrom:
		return true
	}
	return l.digests.hasNewer(p.byDigest, l.newest)
}

// evaluate runs all filters on a message.
func (p *plan) evaluate(m *mq.Message, group groupID) label {
	l, lookup := label{group: group}, m.Identifier
	var matched []byte
	for _, f := range p.filters {
		limit := messageSteps / len(p.filters)
		matches, steps := f.selector.MatchesWithin(lookup, limit)
		if steps > limit {
			l.sharedBy = len(p.filters)
		}
		p.stepsLeft -= steps
		l.newest = max(l.newest, f.id)
		if matches {
			matched = binary.BigEndian.AppendUint64(matched, f.id)
		}
	}
	l.matched = filterIDs(matched)
	if len(matched) == 0 && len(p.plain) == 0 {
		l.group = 0
	}
	return l
}

func (p *plan) Pick(offset int64, m *mq.Message) (bool, any) {
	if offset >= p.cutOff.Load() {
		return false, cutOffLabel{p.id}
	}
	group, closes := groupOf(m)
	l := p.evaluate(m, group)
	s := p.seatFor(&l)
	if s == nil {
		if l.matched.count() > matchedMax {
			p.condense(&l)
		}
		p.anticipate(&l, m)
		return false, l
	}
	p.turns++
	s.used, s.turn, p.assigned[offset] = s.used+1, p.turns, s.member
	if closes {
		p.moved[group] = nil
	} else if group != 0 {
		p.moved[group] = s.member
	}
	return true, nil
}

// seatFor returns the consumer that gets a message, or nil.
func (p *plan) seatFor(l *label) *seat {
	if l.group != 0 {
		owner := p.ownerOf(l.group)
		switch s := p.seats[owner]; {
		case p.recovering:
			return nil
		case s != nil && s.used < s.credit && l.mayMatch(s):
			return s
		case owner != nil:
			return nil
		}
	}
	best := bestSeat(nil, p.plain)
	for id := range l.matched.all {
		best = bestSeat(best, p.byFilter[id])
	}
	if best == nil && l.condensed { // Only Wants asks, so any seat will do.
		for _, s := range p.seats {
			if s.used < s.credit && l.mayMatch(s) {
				return s
			}
		}
	}
	return best
}

func (p *plan) ownerOf(group groupID) *member {
	if owner, moved := p.moved[group]; moved {
		return owner
	}
	return p.owners[group]
}

// bestSeat ranks the seats with credit as a rotation does.
func bestSeat(best *seat, seats []*seat) *seat {
	for _, s := range seats {
		if s.used < s.credit &&
			(best == nil || s.priority > best.priority || s.priority == best.priority && s.turn < best.turn) {
			best = s
		}
	}
	return best
}

// dealByPlan is deal for a selective queue. p is nil if the messages were taken before the queue became selective.
func (h *home) dealByPlan(p *plan, taken []mq.Delivery) (rest []mq.Delivery) {
	if p == nil {
		p = h.newPlan(h.ready)
		p.stepsLeft = lockSteps
		for i := 0; i < len(taken) && p.stepsLeft > 0; i++ {
			p.Pick(taken[i].Token.Offset, taken[i].Message)
		}
	}
	var served []*member
	for i, d := range taken {
		m := p.assigned[d.Token.Offset]
		if m == nil {
			rest = append(rest, d)
			continue
		}
		if m.index < 0 { // the roster has changed, and later messages must not overtake this one
			rest = append(rest, taken[i:]...)
			break
		}
		if m.dealt == nil {
			served = append(served, m)
		}
		h.give(m, d)
		h.noteGroup(m, &d)
	}
	h.sendDealt(served)
	return rest
}
