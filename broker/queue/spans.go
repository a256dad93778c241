package queue

import (
	"math"
	"math/bits"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Most messages are delivered once, together with their neighbours, and accepted soon after. An allocation, a map entry
// and a place in the heap for each of them, on every replica, would cost more than to store the records. So a Take
// keeps such messages in spans, where a message is one bit. Accepting the message clears that bit, in any order.
// Anything else that happens to the message first unpacks it into group.open and group.due.
//
// The invariants:
//
//  1. An open message is either in a span or in group.open, never in both.
//  2. A message in a span is locked by its first delivery, is neither finished nor discarded, and has no facts.
//  3. Spans ascend: every message of a span lies before the first offset of the next one.
//  4. No result, checkpoint or digest depends on whether a message is in a span. So each replica may unpack at any
//     time. The leader does so for its readers: see Machine.view and Machine.viewFree.

const (
	spanOffsets = 64
	// packMin is the fewest messages that a Take must have for each span, on average.
	packMin = 8
	// spansMax is the number of spans from which a group unpacks all of them before it adds more. It bounds the time that
	// readers take to find the next lock that expires.
	spansMax = 512
)

// span has open messages that one Take has delivered, among spanOffsets consecutive offsets.
type span struct {
	from  record.Offset
	open  uint64 // bit i stands for the message at from+i; never 0
	free  int64  // the end of the locks, Unix ms
	first int64  // the time of the delivery, Unix ms
	turn  uint16
	// worker has the messages whose bits are set in named. Neither is a part of the state.
	worker string
	named  uint64
}

// bit is 0 for an offset beyond the span. The offset must not be before it.
func (s *span) bit(offset record.Offset) uint64 { return 1 << uint64(offset-s.from) }

func (s *span) message(offset record.Offset) message {
	m := message{offset: offset, free: s.free, locked: true, turn: s.turn, count: 1, first: s.first}
	if s.named&s.bit(offset) != 0 {
		m.worker = s.worker
	}
	return m
}

func (s *span) offsets(yield func(record.Offset) bool) {
	for left := s.open; left != 0; left &= left - 1 {
		if !yield(s.from + record.Offset(bits.TrailingZeros64(left))) {
			return
		}
	}
}

// packable returns the last elements of Give if spans can hold them, and otherwise nil. They are all the messages that
// the Take delivers from Next on.
func (e *Take) packable(at int64) []Give {
	first := slices.IndexFunc(e.Give, func(g Give) bool { return g.Offset >= e.Next })
	if first < 0 || len(e.Give)-first < packMin || len(e.Facts)+len(e.Later) > 0 {
		return nil
	}
	list := e.Give[first:]
	for i := 1; i < len(list); i++ {
		if list[i].Offset <= list[i-1].Offset || list[i].LockMs != list[0].LockMs {
			return nil
		}
	}
	last, lock := list[len(list)-1].Offset, message{locked: true, free: lockEnd(at, list[0].LockMs)}
	sparse := last-list[0].Offset >= record.Offset(len(list))*(spanOffsets/packMin)
	if last >= e.UpTo || sparse || lock.finished() || lock.discarded() {
		return nil
	}
	return list
}

// pack delivers the messages that packable has returned, and fills in one Given for each.
func (g *group) pack(list []Give, given []Given, at int64) {
	if len(list) == 0 {
		return
	}
	if len(g.spans) >= spansMax {
		g.unpack()
	}
	empty := span{free: lockEnd(at, list[0].LockMs), first: at, turn: nextTurn(g.turn)}
	delivery := Given{Turn: empty.turn, Count: 1, First: at, Until: empty.free}
	var s *span
	for i, give := range list {
		if s == nil || s.bit(give.Offset) == 0 {
			empty.from = give.Offset
			g.spans = append(g.spans, empty)
			s = &g.spans[len(g.spans)-1]
		}
		s.open |= s.bit(give.Offset)
		given[i] = delivery
	}
	g.packed += len(list)
	g.held += len(list) * empty.held()
}

// spanOf returns the index of the span that has a message. Every replica calls it for every settlement, so it avoids
// the calls and copies of slices.BinarySearchFunc.
func (g *group) spanOf(offset record.Offset) (int, bool) {
	low, high := 0, len(g.spans)
	for low < high {
		if middle := int(uint(low+high) / 2); g.spans[middle].from <= offset {
			low = middle + 1
		} else {
			high = middle
		}
	}
	if low == 0 {
		return 0, false
	}
	s := &g.spans[low-1]
	return low - 1, s.open&s.bit(offset) != 0
}

// removePacked removes a message from the span with index i.
func (g *group) removePacked(i int, offset record.Offset) {
	s := &g.spans[i]
	s.open &^= s.bit(offset)
	g.packed--
	g.held -= s.held()
	if g.packed == 0 {
		g.spans = nil
	} else if s.open == 0 {
		g.spans = slices.Delete(g.spans, i, i+1)
	}
}

// acceptPacked applies a settlement that ends a message in a span. It returns false, and does nothing, for all others.
func (g *group) acceptPacked(it *Item, at int64) bool {
	if it.Verb != Accept && it.Verb != Finish {
		return false
	}
	i, ok := g.spanOf(it.Offset)
	if !ok {
		return false
	}
	lost := g.spans[i].turn != it.Turn || it.Strict && g.spans[i].free <= at
	if lost || len(g.txns.pending) > 0 && g.txns.pending[it.Offset] != nil {
		return false
	}
	g.removePacked(i, it.Offset)
	return true
}

// unpacked returns an open message that is about to change, or nil. The message is in g.open afterwards.
func (g *group) unpacked(offset record.Offset) *message {
	i, ok := g.spanOf(offset)
	if !ok {
		return g.open[offset]
	}
	m := new(g.spans[i].message(offset))
	g.removePacked(i, offset)
	g.add(m)
	return m
}

// peek returns an open message for reading, or nil. It does not change the group.
func (g *group) peek(offset record.Offset) *message {
	if i, ok := g.spanOf(offset); ok {
		return new(g.spans[i].message(offset))
	}
	return g.open[offset]
}

// unpack moves all messages out of spans.
func (g *group) unpack() { g.unpackUntil(math.MaxInt64) }

// unpackUntil moves those messages out of spans whose locks last no longer than until a time, in Unix ms.
func (g *group) unpackUntil(at int64) {
	for i := range g.spans {
		s := &g.spans[i]
		if s.free > at {
			continue
		}
		for offset := range s.offsets {
			g.add(new(s.message(offset)))
			g.packed--
			g.held -= s.held()
		}
	}
	g.spans = slices.DeleteFunc(g.spans, func(s span) bool { return s.free <= at })
	if g.packed == 0 {
		g.spans = nil
	}
}

// packedUntil is when the first lock in a span expires, in Unix ms. It is 0 without spans.
func (g *group) packedUntil() int64 {
	if len(g.spans) == 0 {
		return 0
	}
	soonest := g.spans[0].free
	for i := range g.spans {
		soonest = min(soonest, g.spans[i].free)
	}
	return soonest
}

// openCount is the number of open messages.
func (g *group) openCount() int { return len(g.open) + g.packed }

// messages yields all open messages for reading, in no particular order. It does not change the group.
func (g *group) messages(yield func(*message) bool) {
	for _, m := range g.due {
		if !yield(m) {
			return
		}
	}
	for i := range g.spans {
		for offset := range g.spans[i].offsets {
			if !yield(new(g.spans[i].message(offset))) {
				return
			}
		}
	}
}

// noteWorker notes who has got a delivery. A span has room for one worker, so the messages of others are unpacked.
func (g *group) noteWorker(offset record.Offset, turn uint16, worker string) {
	if i, ok := g.spanOf(offset); ok {
		s := &g.spans[i]
		if s.turn == turn && s.named == 0 {
			s.worker = worker
		}
		if s.turn == turn && s.worker == worker {
			s.named |= s.bit(offset)
			return
		}
	}
	if m := g.unpacked(offset); m != nil && m.turn == turn {
		m.worker = worker
	}
}
