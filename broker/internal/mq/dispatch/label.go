package dispatch

import "encoding/binary"

// matchedMax bounds the filters in a label, so that a skipped message's memory does not grow with a queue's selectors.
const matchedMax = 16

// label is what a plan has to know of a message. Labels are comparable, so that a store can keep one for many.
type label struct {
	newest  uint64 // the filters up to this ID were evaluated
	matched filterIDs
	group   groupID // left out if no consumer selects the message
	// sharedBy is the number of filters that shared messageSteps if one of them ran out of steps, and otherwise 0.
	sharedBy int

	// A label that would list more than matchedMax filters is condensed and lists none. It only says who has refused
	// the message: the filter rejectedBy, and the members whose unsureUntil is below refusedAt.
	condensed             bool
	refusedAt, rejectedBy uint64
}

// cutOffLabel marks a message that a plan has left to its successors without evaluating it.
type cutOffLabel struct{ plan uint64 }

// filterIDs is a comparable list, with 8 bytes for each ID.
type filterIDs string

func (f filterIDs) all(yield func(uint64) bool) {
	for ; f != ""; f = f[8:] {
		if !yield(binary.BigEndian.Uint64([]byte(f[:8]))) {
			return
		}
	}
}

func (f filterIDs) contains(wanted uint64) bool {
	for id := range f.all {
		if id == wanted {
			return true
		}
	}
	return false
}

func (f filterIDs) count() int { return len(f) / 8 }

// mayMatch reports whether a seat's filter matches the message. For a condensed label it is true in doubt, and the
// store then lets Pick evaluate the message again.
func (l *label) mayMatch(s *seat) bool {
	switch {
	case s.filter == 0:
		return true
	case l.condensed:
		return s.filter != l.rejectedBy && s.member.unsureUntil >= l.refusedAt
	}
	return l.matched.contains(s.filter)
}

// condense drops the list of filters from the label of a message that Pick has just refused.
//
// Without an owner of its group, the message was refused because no seat with credit matches it. The home's clock
// records that fact in one number: the unsureUntil of these members is below refusedAt. That of all others is not, and
// newPlan raises it for a member that was not in the plan before.
func (p *plan) condense(l *label) {
	owner := p.ownerOf(l.group)
	if l.group != 0 && (owner != nil || p.recovering) { // The other seats were not asked, so refusedAt stays 0.
		if s := p.seats[owner]; s != nil && !l.mayMatch(s) {
			l.rejectedBy = s.filter
		}
	} else {
		l.refusedAt = p.noteRefusal()
	}
	l.condensed, l.matched = true, ""
}

// noteRefusal advances the home's clock only as far as it must, so that the labels of a backlog are mostly equal.
func (p *plan) noteRefusal() (at uint64) {
	for m, s := range p.seats {
		if s.used < s.credit {
			*p.clock = max(*p.clock, m.unsureUntil+1)
		}
	}
	for m, s := range p.seats {
		if s.used >= s.credit {
			m.unsureUntil = *p.clock
		}
	}
	return *p.clock
}
