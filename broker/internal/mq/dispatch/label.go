package dispatch

import (
	"encoding/binary"
	"slices"
	"sort"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/selector"
)

// matchedMax bounds the consumers' filters in a label, so that a skipped message's memory does not grow with a queue's
// selectors.
const matchedMax = 16

// label is what a plan has to know of a message. Labels are comparable, so that a store can keep one for many.
type label struct {
	newest  uint64 // the filters up to this ID were evaluated
	matched filterIDs
	// digests has the values of the identifiers up to the ID newest (see filters.go). If it is empty, they are unknown.
	digests digests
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

// digests is a comparable, sorted list, with 4 bytes for each digest.
type digests string

func newDigests(list []uint32) digests {
	slices.Sort(list)
	list = slices.Compact(list)
	b := make([]byte, 0, 4*len(list))
	for _, digest := range list {
		b = binary.BigEndian.AppendUint32(b, digest)
	}
	return digests(b)
}

func (d digests) count() int { return len(d) / 4 }

func (d digests) at(i int) uint32 { return binary.BigEndian.Uint32([]byte(d[4*i : 4*i+4])) }

func (d digests) contains(digest uint32) bool {
	i := sort.Search(d.count(), func(i int) bool { return d.at(i) >= digest })
	return i < d.count() && d.at(i) == digest
}

// hasNewer reports whether ids has an ID above newest for one of the digests.
func (d digests) hasNewer(ids map[uint32]uint64, newest uint64) bool {
	if len(ids) < d.count() {
		for digest, id := range ids {
			if id > newest && d.contains(digest) {
				return true
			}
		}
		return false
	}
	for i := range d.count() {
		if ids[d.at(i)] > newest {
			return true
		}
	}
	return false
}

// anticipate adds what later consumers may ask to the label of a message that Pick has refused.
func (p *plan) anticipate(l *label, m *mq.Message) {
	lookup := m.Identifier
	former := p.history.former
	if l.condensed { // it lists no filters, and so has every new consumer evaluate the message
		former = nil
	}
	for _, f := range former {
		matches, steps := f.selector.MatchesWithin(lookup, formerSteps)
		p.stepsLeft -= steps
		l.newest = max(l.newest, f.id)
		if matches || steps > formerSteps {
			l.matched += filterIDs(binary.BigEndian.AppendUint64(nil, f.id))
		}
	}
	list, known := make([]uint32, 0, comparedMax), true
	for _, c := range p.history.compared {
		digest, ok := selector.DigestOf(c.identifier, lookup)
		list, known = append(list, digest), known && ok
		l.newest = max(l.newest, c.id)
	}
	if known {
		l.digests = newDigests(list)
	}
}

// Merge joins the labels that differ only in their digests.
func (*plan) Merge(labels []any, bytesMax int) (merged []any, bytes int) {
	type kind struct {
		label
		known bool
	}
	lists := map[kind][]uint32{}
	for _, stored := range labels {
		l, ok := stored.(label)
		if !ok {
			merged = append(merged, stored)
			continue
		}
		k := kind{l, l.digests != ""}
		k.digests = ""
		list := lists[k]
		for i := range l.digests.count() {
			list = append(list, l.digests.at(i))
		}
		lists[k] = list
	}
	joined := make([]label, 0, len(lists))
	for k, list := range lists {
		k.digests = newDigests(list)
		joined = append(joined, k.label)
		bytes += len(k.digests)
	}
	for _, l := range joined {
		if bytes > bytesMax {
			l.digests = ""
		}
		merged = append(merged, l)
	}
	if bytes > bytesMax {
		return merged, 0
	}
	return merged, bytes
}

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
