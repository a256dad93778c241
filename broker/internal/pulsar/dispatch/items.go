package dispatch

import (
	"bytes"
	"hash/maphash"

	"github.com/google/btree"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/proto/record"
)

// item is an entry that was read and is not fully acknowledged. It has an owner or is in a queue, or has neither if no
// consumer covers its hash, or while transactions withhold it.
type item struct {
	cursor.Range
	due          int64  // Unix ms
	chunk        uint64 // identifies the large message that the entry is part of, or is 0
	hash         uint16
	paused       bool // a chunk that waits for subscription.resumeMs
	redeliveries uint32
	messages     int64 // counted against the owner
	owner        *consumer
	queue        *items
}

type items = btree.BTreeG[*item]

func newItems(less btree.LessFunc[*item]) *items { return btree.NewG(16, less) }

func byID(a, b *item) bool { return a.From < b.From }

func byDue(a, b *item) bool { return a.due < b.due || a.due == b.due && a.From < b.From }

func pivot(id record.Offset) *item { return &item{Range: cursor.Range{From: id}} }

// move puts the item into a queue, or into none.
func (it *item) move(to *items) {
	if it.queue == to {
		return
	}
	if it.queue != nil {
		it.queue.Delete(it)
	}
	it.queue = to
	if to != nil {
		to.ReplaceOrInsert(it)
	}
}

// hold counts the entries of one hash, or the chunks of one message, that a consumer has not acknowledged.
type hold struct {
	owner  *consumer
	count  int
	parked *items // entries for the hash's next owner; may be nil
}

type holds map[uint64]*hold

func (hs holds) add(key uint64, c *consumer) {
	if hs[key] == nil {
		hs[key] = &hold{owner: c}
	}
	hs[key].count++
}

// remove returns the parked entries, if any, when the hold ends.
func (hs holds) remove(key uint64) *items {
	h := hs[key]
	h.count--
	if h.count > 0 {
		return nil
	}
	delete(hs, key)
	return h.parked
}

var chunkSeed = maphash.MakeSeed()

func (s *subscription) newItem(e *pulsar.Entry) *item {
	it, first := &item{Range: cursor.Range{From: e.ID, To: e.End()}}, &e.Records[0]
	if !s.shared() {
		return it
	}
	it.due = dueOf(e)
	if v, ok := first.Header(pulsar.ChunkHeader); ok {
		_, message, _ := bytes.Cut(v, []byte("/"))
		it.chunk = maphash.Bytes(chunkSeed, message) | 1
	}
	if s.kind == pulsar.KeyShared {
		it.hash = hashOf(first)
	}
	return it
}

// full reports whether the subscription may track no more entries.
func (s *subscription) full() bool {
	n, broker := s.open.Len(), s.leader.service
	budget := broker.trackedLimit()
	if !s.shared() { // these deliver without tracking, and leave the rest to those that cannot
		budget /= 4
	}
	return n >= openMax || n >= broker.openMin() && broker.tracked.Load() >= budget
}

// openMin is how many entries each subscription may track although the budget is used up. When these minimums have
// filled the budget a second time, it falls to about what a consumer is charged for.
func (s *Service) openMin() int {
	if s.tracked.Load() > 2*s.trackedLimit() {
		return openMin / 10
	}
	return openMin
}

func (s *subscription) track(it *item) {
	s.open.ReplaceOrInsert(it)
	s.leader.service.tracked.Add(itemBytes)
}

func (s *subscription) forget(it *item) {
	s.release(it)
	it.move(nil)
	s.open.Delete(it)
	s.leader.service.tracked.Add(-itemBytes)
}

// destination returns the queue of a due item, and the consumer whose queue that is. Either may be nil.
func (s *subscription) destination(it *item) (*items, *consumer) {
	if h := s.chunks[it.chunk]; h != nil {
		return h.owner.waiting, h.owner
	}
	if s.kind == pulsar.Shared {
		return s.ready, nil
	}
	c := s.ownerOf(it.hash)
	if c == nil {
		return nil, nil
	}
	if h := s.keys[uint64(it.hash)]; h != nil && h.owner != c {
		if h.parked == nil {
			h.parked = newItems(byID)
		}
		return h.parked, nil
	}
	return c.waiting, c
}

func (s *subscription) enqueue(it *item) {
	q, _ := s.destination(it)
	it.move(q)
}

// assign makes c the owner of an item.
func (s *subscription) assign(it *item, c *consumer, messages int64) {
	it.move(nil)
	it.owner, it.messages, it.paused = c, messages, false
	c.counters.Unacked += messages
	if it.chunk != 0 {
		s.chunks.add(it.chunk, c)
	}
	if c.ordered() {
		s.keys.add(uint64(it.hash), c)
	}
}

// release takes an item from its owner, if it has one.
func (s *subscription) release(it *item) {
	c := it.owner
	if c == nil {
		return
	}
	it.owner = nil
	c.counters.Unacked -= it.messages
	if it.chunk != 0 {
		s.chunks.remove(it.chunk)
	}
	if c.ordered() {
		for parked := s.keys.remove(uint64(it.hash)); parked != nil && parked.Len() > 0; {
			first, _ := parked.Min()
			s.enqueue(first)
		}
	}
}
