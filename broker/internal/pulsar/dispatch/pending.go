package dispatch

import (
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

// pendingMax limits cursor.Pending.Size of one user's transactions in a partition.
const pendingMax = 100_000

// coveredMax limits the ranges of pending.covered.
const coveredMax = 64

var errTooManyPending = api.Errorf(api.CodePolicyViolation,
	"too many acknowledgements are pending in transactions (%d ranges per user and partition)", pendingMax)

// pending is what open transactions have acknowledged of a durable subscription. The zero value has nothing.
//
//  1. An offset is pending by at most one individual acknowledgement, unless it is acknowledged already. As in Pulsar,
//     a cumulative acknowledgement may cover it too.
//  2. A message that is pending by an individual acknowledgement is not delivered. An entry that has no other messages
//     left is an item without owner or queue. As in Pulsar, a cumulative acknowledgement withholds nothing.
//  3. No page holds a pending message, so a commit only has to add offsets to the cursor.
type pending struct {
	open, unsaved map[cursor.Transaction]cursor.Pending
	// withheld is the union of the transactions without a cumulative acknowledgement. There is at most one other.
	withheld   cursor.Set
	cumulative cursor.Transaction
	// covered has offsets that the other transaction is known to have acknowledged only cumulatively. The replicated
	// state does not tell the two kinds apart, so a new leader counts all of them as individual.
	covered cursor.Set
}

func merge(into *map[cursor.Transaction]cursor.Pending, t cursor.Transaction, later cursor.Pending) {
	if *into == nil {
		*into = map[cursor.Transaction]cursor.Pending{}
	}
	p := (*into)[t]
	p.Merge(later)
	(*into)[t] = p
}

func (p *pending) add(t cursor.Transaction, later cursor.Pending) {
	if later.Cumulative {
		p.unwithhold(t)
		p.cumulative = t
	}
	merge(&p.open, t, later)
	if t != p.cumulative {
		for _, r := range later.Acked {
			p.withheld.Add(r)
		}
	}
}

func (p *pending) unwithhold(t cursor.Transaction) {
	if t != p.cumulative {
		for _, r := range p.open[t].Acked {
			p.withheld.Replace(r, nil)
		}
	}
}

func (p *pending) remove(t cursor.Transaction) {
	p.unwithhold(t)
	if t == p.cumulative {
		p.cumulative, p.covered = cursor.Transaction{}, nil
	}
	delete(p.open, t)
	delete(p.unsaved, t)
}

// overlaps reports whether an offset of r is pending in any transaction.
func (p *pending) overlaps(r cursor.Range) bool {
	return p.withheld.Overlaps(r) || p.open[p.cumulative].Acked.Overlaps(r)
}

// claimed reports whether an offset of r may be pending by an individual acknowledgement.
func (p *pending) claimed(r cursor.Range) bool {
	for gap := range p.covered.Gaps(r) {
		if p.open[p.cumulative].Acked.Overlaps(gap) {
			return true
		}
	}
	return p.withheld.Overlaps(r)
}

// cover updates covered for acknowledgements that are about to be added.
func (p *pending) cover(t cursor.Transaction, later cursor.Pending) {
	for _, r := range later.Acked {
		if later.Cumulative {
			for gap := range p.open[t].Acked.Gaps(r) {
				p.covered.Add(gap)
			}
		} else if t == p.cumulative {
			p.covered.Replace(r, nil)
		}
	}
	if len(p.covered) > coveredMax {
		p.covered = nil
	}
}

// deliverable returns the offsets of r that are neither acknowledged nor withheld.
func (s *subscription) deliverable(r cursor.Range) (left cursor.Set) {
	for gap := range s.acked.Gaps(r) {
		for free := range s.pending.withheld.Gaps(gap) {
			left.Add(free)
		}
	}
	return left
}

// withholds reports whether transactions have acknowledged all that is left of an entry.
func (s *subscription) withholds(r cursor.Range) bool {
	return s.pending.withheld.Overlaps(r) && len(s.deliverable(r)) == 0
}

// settled returns a set that has those offsets of r that are not to be delivered. The caller must not change it.
func (s *subscription) settled(r cursor.Range) cursor.Set {
	if !s.pending.withheld.Overlaps(r) {
		return s.acked
	}
	set := s.acked.Within(r)
	for _, withheld := range s.pending.withheld.Within(r) {
		set.Add(withheld)
	}
	return set
}

// entryAck is an acknowledgement with the offsets of its entry.
type entryAck struct {
	cursor.Range
	ackSet []int64
	dueMs  int64 // 0 if the entry is known to be outside pages
}

// offsets returns the messages that the acknowledgement names.
func (a entryAck) offsets() (named cursor.Set) {
	from := a.From
	for i := range min(a.To-a.From, record.Offset(64*len(a.ackSet))) {
		if a.ackSet[i/64]>>(i%64)&1 != 0 {
			named.Add(cursor.Range{From: from, To: a.From + i})
			from = a.From + i + 1
		}
	}
	named.Add(cursor.Range{From: from, To: a.To})
	return named
}

func conflict(entry record.Offset, reason string) error {
	return api.Errorf(pulsar.CodeConflict, "cannot acknowledge entry %d in the transaction: it is %s", entry, reason)
}

const (
	reasonAcknowledged = "acknowledged already"
	reasonPending      = "acknowledged in an open transaction"
	reasonScheduled    = "scheduled, and has to be delivered again first"
)

// claimIndividual returns the offsets that individual acknowledgements add to a transaction. A second acknowledgement
// of a message conflicts even in the same transaction, because the client may have processed the message twice.
func (s *subscription) claimIndividual(acks []entryAck) (claimed cursor.Set, _ error) {
	for _, a := range acks {
		if a.dueMs > 0 && s.pages.At(a.From).Holds(a.From, a.dueMs) {
			return nil, conflict(a.From, reasonScheduled)
		}
		if s.acked.Missing(a.From) >= a.To {
			return nil, conflict(a.From, reasonAcknowledged)
		}
		for _, r := range a.offsets() {
			if partial(a.ackSet) && s.acked.Overlaps(r) {
				return nil, conflict(a.From, reasonAcknowledged)
			}
			if s.pending.claimed(r) {
				return nil, conflict(a.From, reasonPending)
			}
			claimed.Add(r)
		}
	}
	return claimed, nil
}

// claimCumulative returns the offsets that a cumulative acknowledgement adds to a transaction.
func (s *subscription) claimCumulative(t cursor.Transaction, acks []entryAck) (cursor.Set, error) {
	if s.shared() {
		return nil, invalid("a %s subscription takes no cumulative acknowledgements", s.kind)
	}
	if len(acks) != 1 {
		return nil, invalid("a cumulative acknowledgement must name one message")
	}
	a, own := acks[0], s.pending.open[t].Acked
	claimed := a.offsets()
	claimed.Add(cursor.Range{To: a.From})
	switch {
	case len(s.pages) > 0 && s.pages[0].From < a.To:
		return nil, conflict(a.From, reasonScheduled)
	case contains(s.acked, claimed):
		return nil, conflict(a.From, reasonAcknowledged)
	case s.pending.cumulative == t && contains(own, claimed):
		return nil, conflict(a.From, reasonPending)
	}
	for other, p := range s.pending.open {
		if other != t && p.Cumulative {
			return nil, conflict(a.From, reasonPending)
		}
	}
	return claimed, nil
}

func contains(set, part cursor.Set) bool {
	return !slices.ContainsFunc(part, func(r cursor.Range) bool { return set.Missing(r.From) < r.To })
}

// admitPending checks the limits that a commit could exceed, because a commit cannot be refused. It always admits
// acknowledgements that begin at the first unacknowledged message, which is how a client gets below the limit on gaps.
func (s *subscription) admitPending(p cursor.Pending) error {
	l := s.leader
	owned, all := l.machine.PendingSize(p.Owner)
	if owned+p.Size() > pendingMax {
		return errTooManyPending
	}
	added := len(p.Acked)
	if added == 1 && s.acked.Touches(p.Acked[0]) {
		return nil
	}
	ranges := len(s.acked) + len(s.pending.withheld) + len(s.pending.open) + added
	if ranges > l.allowance().ranges || l.machine.Ranges()+all+int64(added) > l.partitionRangesLimit() {
		return errTooManyRanges
	}
	return nil
}

// prepare makes acknowledgements pending. The caller has marked the subscription as dirty.
func (s *subscription) prepare(t cursor.Transaction, p cursor.Pending) {
	s.pending.cover(t, p)
	s.pending.add(t, p)
	merge(&s.pending.unsaved, t, p)
	for _, it := range s.itemsIn(p.Acked) {
		if s.withholds(it.Range) {
			s.release(it)
			it.move(nil)
			wake.Up(s.news)
		}
	}
}

// itemsIn returns the items that have an offset of a set.
func (s *subscription) itemsIn(set cursor.Set) (found []*item) {
	for _, r := range slices.Backward(set) {
		s.open.DescendLessOrEqual(pivot(r.To-1), func(it *item) bool {
			if it.To > r.From && (len(found) == 0 || found[len(found)-1] != it) {
				found = append(found, it)
			}
			return it.From > r.From
		})
	}
	return found
}

// takeUnsavedPending returns the events that bring the replicated pending acknowledgements up to date.
func (s *subscription) takeUnsavedPending() (events []cursor.Event) {
	for t, p := range s.pending.unsaved {
		events = append(events, cursor.PrepareEvent(s.name, t, p))
	}
	s.pending.unsaved = nil
	return events
}

// prepareAgain schedules what an event of takeUnsavedPending has failed to write.
func (s *subscription) prepareAgain(e cursor.Event) {
	if t, p, err := e.Prepared(); err == nil {
		merge(&s.pending.unsaved, t, p)
		s.leader.markDirty(s)
	}
}

// resolve follows the replicated end of a transaction.
func (s *subscription) resolve(t cursor.Transaction, commit bool) {
	p, open := s.pending.open[t]
	if !open {
		return
	}
	s.pending.remove(t)
	defer wake.Up(s.news)
	switch {
	case commit:
		for _, r := range p.Acked {
			s.acked.Add(r)
			s.forgetFinished(r)
		}
	case s.shared():
		s.redeliverAborted(p.Acked)
	case !p.Cumulative: // after a cumulative acknowledgement the client asks for redelivery, as in Pulsar
		s.rewind()
	}
}

func (s *subscription) redeliverAborted(aborted cursor.Set) {
	for _, it := range slices.Backward(s.itemsIn(aborted)) {
		switch {
		case it.queue != nil: // it waits for its delivery already
		case it.owner == nil && it.due > time.Now().UnixMilli():
			it.move(s.delayed)
		default:
			s.release(it)
			it.redeliveries++
			s.enqueue(it)
		}
	}
}
