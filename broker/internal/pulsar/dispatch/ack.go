package dispatch

import (
	"cmp"
	"context"
	"slices"
	"sort"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

var errTooManyRanges = api.Errorf(api.CodePolicyViolation,
	"too many gaps between acknowledged messages (%d to %d per subscription, by the broker's memory limit, %d times "+
		"as many per partition, and fewer while the tenant is beyond its share of memory): acknowledge older ones first",
	rangesMin, rangesMax, partitionFactor)

// acknowledge adds offsets to the cursor. It returns false if that would exceed the limit on ranges.
func (s *subscription) acknowledge(r cursor.Range) bool {
	if r.From >= r.To {
		return true
	}
	r.From = s.acked.Missing(r.From)
	if r.From >= r.To {
		return true
	}
	l := s.leader
	crowded := len(s.acked) >= l.allowance().ranges || l.machine.Ranges() >= l.partitionRangesLimit()
	if crowded && r.From > 0 && !s.acked.Touches(r) {
		return false
	}
	s.newlyAcked += s.acked.CountMissing(r, s.leader.gapsBefore(r.To))
	s.acked.Add(r)
	s.recharge()
	s.save(r)
	s.forgetFinished(r)
	return true
}

// forgetFinished removes the items that the acknowledgement of r has completed.
func (s *subscription) forgetFinished(r cursor.Range) {
	finished := make([]*item, 0, 8)
	s.open.DescendLessOrEqual(pivot(r.To-1), func(it *item) bool {
		if s.acked.Missing(it.From) >= it.To {
			finished = append(finished, it)
		}
		return it.From > r.From
	})
	for _, it := range finished {
		if s.shared() && (s.full() || it.owner == nil || it.owner.blocked() || it.owner.ordered()) {
			wake.Up(s.news)
		}
		s.forget(it)
	}
}

// save schedules acknowledgements for the next write.
func (s *subscription) save(ranges ...cursor.Range) {
	if !s.durable {
		return
	}
	if len(s.unsaved) == 0 {
		s.leader.markDirty(s)
	}
	for _, r := range ranges {
		s.unsaved.Add(r)
	}
}

func partial(ackSet []int64) bool {
	return slices.ContainsFunc(ackSet, func(word int64) bool { return word != 0 })
}

// acknowledgeEntry applies an acknowledgement to the entry that spans r.
func (s *subscription) acknowledgeEntry(r cursor.Range, ackSet []int64, cumulative bool) bool {
	if cumulative {
		s.acknowledgeBefore(r.From)
	}
	size := int(r.To - r.From)
	if size == 1 && partial(ackSet) {
		return true // an encrypted batch is acknowledged only as a whole
	}
	ok, from := true, r.From
	for i := range min(size, 64*len(ackSet)) {
		if ackSet[i/64]>>(i%64)&1 != 0 {
			kept := r.From + record.Offset(i)
			ok = s.acknowledge(cursor.Range{From: from, To: kept}) && ok
			from = kept + 1
		}
	}
	return s.acknowledge(cursor.Range{From: from, To: r.To}) && ok
}

// unacknowledged counts an entry's unacknowledged messages, and returns their bits unless these are all.
func (s *subscription) unacknowledged(e *pulsar.Entry) (messages int64, ackSet []int64) {
	if !e.Batch {
		return int64(max(e.Opaque(), 1)), nil
	}
	r := cursor.Range{From: e.ID, To: e.End()}
	settled := s.settled(r)
	messages = settled.CountMissing(r, record.Gaps{}) // an entry spans no gap
	if messages == int64(e.Size) {
		return messages, nil
	}
	ackSet = make([]int64, (e.Size+63)/64)
	for gap := range settled.Gaps(r) {
		for i := gap.From - e.ID; i < gap.To-e.ID; i++ {
			ackSet[i/64] |= 1 << (i % 64)
		}
	}
	return messages, ackSet
}

func (c *consumer) Ack(acks []pulsar.Ack, cumulative bool, done func(error)) {
	err := c.ack(acks, cumulative)
	c.sub.reportRefusal(err, done != nil)
	if done == nil {
		return
	}
	if err == nil && c.sub.durable {
		if err = c.sub.leader.afterFlush(done); err == nil {
			return
		}
	}
	done(err)
}

// ack reads the sizes of entries that are not open from the log. A client may have got them from an earlier leader.
func (c *consumer) ack(acks []pulsar.Ack, cumulative bool) error {
	l := c.sub.leader
	unknown, failure := c.ackKnown(acks, cumulative, nil)
	slices.SortFunc(unknown, func(a, b pulsar.Ack) int { return cmp.Compare(a.Entry, b.Entry) })
	for len(unknown) > 0 {
		w, err := l.read(l.term.Context(), unknown[0].Entry, 1)
		if err != nil {
			return err
		}
		n := sort.Search(len(unknown), func(i int) bool { return !w.covers(unknown[i].Entry) })
		if n == 0 {
			return invalid("cannot acknowledge entry %d, which is past the end of the topic", unknown[0].Entry)
		}
		_, err = c.ackKnown(unknown[:n], cumulative, w)
		unknown, failure = unknown[n:], cmp.Or(failure, err)
	}
	return failure
}

// ackKnown acknowledges the entries that are open or in w, and returns the others.
func (c *consumer) ackKnown(acks []pulsar.Ack, cumulative bool, w *window) (unknown []pulsar.Ack, err error) {
	s := c.sub
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case c.closed:
		return nil, pulsar.ErrClosed
	case cumulative && s.shared():
		return nil, invalid("a %s subscription takes no cumulative acknowledgements", s.kind)
	}
	c.counters.LastAckedMs = time.Now().UnixMilli()
	s.counters.LastAckedMs = c.counters.LastAckedMs
	defer c.countAcknowledgedSince(s.newlyAcked)
	for _, a := range acks {
		ok := true
		it, open := s.open.Get(pivot(a.Entry))
		switch e := w.entryAt(a.Entry); {
		case a.Entry < 0:
		case open:
			ok = s.acknowledgeEntry(it.Range, a.AckSet, cumulative)
		case e != nil && e.ID == a.Entry:
			ok = s.acknowledgeEntry(cursor.Range{From: e.ID, To: e.End()}, a.AckSet, cumulative)
			if ok && !partial(a.AckSet) {
				ok = s.acknowledgePaged(e)
			}
		case cumulative && (w != nil || len(a.AckSet) == 0 && s.open.Has(pivot(a.Entry+1))):
			s.acknowledgeBefore(a.Entry + 1) // clients subtract 1 from an ID to name the previous entry
		case w == nil:
			unknown = append(unknown, a)
		}
		if !ok {
			err = errTooManyRanges
		}
	}
	return unknown, err
}

func (c *consumer) Flush(ctx context.Context) error {
	if !c.sub.durable {
		return nil
	}
	err := c.sub.leader.awaitFlush(ctx)
	if ctx.Err() == nil {
		c.sub.reportRefusal(err, false) // the response to CloseConsumer has no error
	}
	return err
}

// awaitFlush returns when the acknowledgements so far are stored.
func (l *leader) awaitFlush(ctx context.Context) error {
	stored := make(chan error, 1)
	if err := l.afterFlush(func(err error) { stored <- err }); err != nil {
		return err
	}
	select {
	case err := <-stored:
		return err
	case <-ctx.Done():
		return service.TimedOut(ctx)
	}
}
