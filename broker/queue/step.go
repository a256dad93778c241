package queue

import (
	"cmp"
	"container/heap"
	"maps"
	"math"
	"math/bits"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

// group is how far the workers of one subscription have come in a partition. next is the first message that nobody has
// looked at. Of those before it, the ones in open and in spans are not settled yet, and those in lanes and on pages
// wait. All others are settled.
type group struct {
	next  record.Offset
	open  map[record.Offset]*message
	due   dueHeap            // the same messages
	keys  map[key][]*message // those that have a key, by offset
	seen  seenIDs
	lanes map[uint8]lane // by priority
	pages []page         // by place
	turn  uint16         // the number before that of a message's first delivery

	spans  []span // open messages that are in neither open nor due: see spans.go
	packed int    // the number of those messages
	held   int    // the open messages that consumers have under pinned locks: see held.go

	exemption exemption

	backlogs map[key]backlog // of the keys that have pages
	txns     transactions
	baseline baseline

	follows bool   // next is at least the floor: see floor.go
	entry   *entry // in the ledger, if there is one
}

// message is a message that was given out and is not settled, or one that is due later.
type message struct {
	offset record.Offset
	free   int64 // the message is not given out before this time; Unix ms
	locked bool  // a worker has the message until free
	// turn is the number of the delivery; 0: there was none. It tells a worker that has lost the message from the one that
	// has it. After 65535 comes 1. The first one has the number 1, or a later one in a group that was set back.
	turn  uint16
	count uint32 // see deliveries
	first int64  // when that was the first time, Unix ms
	facts
	index int // in the heap
	// worker is who has the message. It is not a part of the state: only the leader that gave the message out knows it.
	worker string
	label  any    // from a Picker; not a part of the state either
	moved  *rank  // see requeue.go; not a part of the state either
	dealt  uint64 // see starvation.go; not a part of the state either
}

// deliveries is how often the message was given out, without those times when it was returned or reopened. The count
// is -1 if both have happened to its only delivery.
func (m *message) deliveries() uint32 { return uint32(max(int32(m.count), 0)) }

// held says that a worker has the message.
func (m *message) held(at int64) bool { return m.locked && m.free > at && !m.finished() }

func (m *message) expired(at int64) bool { return m.expires > 0 && m.expires <= at }

// has says whether the worker that says something about the message still has it, as far as it minds.
func (m *message) has(it *Item, at int64) bool {
	return m.turn == it.Turn && (!it.Strict || m.locked && m.free > at)
}

func (m *message) given() Given {
	return Given{Turn: m.turn, Count: max(m.deliveries(), 1), First: m.first, Until: m.free}
}

func newGroup() *group { return &group{open: map[record.Offset]*message{}} }

// copy returns a group in which nobody has had the messages that are not settled here. Those that are due later still
// are.
func (g *group) copy(at place) *group {
	out := newGroup()
	out.next, out.lanes, out.pages, out.turn = g.next, maps.Clone(g.lanes), slices.Clone(g.pages), at.turn()
	for m := range g.messages {
		c := &message{offset: m.offset, facts: m.facts}
		if m.turn == 0 {
			c.free = m.free
		}
		out.add(c)
	}
	out.seen.add(g.seen.order, 0)
	out.findBacklogs()
	return out
}

// turn is where deliveries are numbered from that come after an event. Each takes an entry of the log. So none of those
// before it, whatever became of their group, has as high a number, up to 65,536 entries ago.
func (p place) turn() uint16 { return uint16(p.entry) }

// step changes a group. It depends on nothing but its arguments. at is the log's time, Unix ms.
func (g *group) step(ev Event, at int64, where place) Result {
	switch e := ev.(type) {
	case *Take:
		return g.take(e, at)
	case *Settle:
		res := Result{Outcomes: make([]Outcome, len(e.Items))}
		for i := range e.Items {
			res.Outcomes[i] = g.settle(&e.Items[i], at)
		}
		return res
	}
	g.unpack()
	switch e := ev.(type) {
	case *Prepare:
		return Result{Outcomes: []Outcome{g.prepare(e, at)}}
	case *namedPrepare:
		return Result{Outcomes: []Outcome{g.prepare(&e.Prepare, at)}}
	case *Resolve:
		g.resolve(e, at)
	case *namedResolve:
		g.resolve(&e.Resolve, at)
	case *Purge:
		g.purge(e.UpTo)
	case *Seek:
		if g.next = e.To; e.Anew {
			g.turn = where.turn()
		}
	case *PageOut:
		if e.Skipped {
			return g.pageOutSkipped(e, at, where)
		}
		return g.pageOut(e, where)
	case *PageIn:
		return g.pageIn(e)
	}
	return Result{}
}

func (g *group) take(e *Take, at int64) Result {
	if (e.UpTo > e.Next || len(e.Lanes) > 0) && e.Next != g.next || !g.fits(e.Lanes) {
		return Result{Stale: true}
	}
	for _, offset := range e.Gone {
		g.remove(g.unpacked(offset))
	}
	for i, l := range e.Later {
		if g.unpacked(l.Offset) == nil && e.isNew(l.Offset) {
			g.add(&message{offset: l.Offset, free: l.Due, facts: e.facts(len(e.Give) + i)})
		}
	}
	g.seen.add(e.Seen, e.Forget)
	res := Result{Given: make([]Given, len(e.Give))}
	keys := handover{g: g, rule: e.Rule, at: at}
	packable := e.packable(at)
	single := len(e.Give) - len(packable)
	for i, give := range e.Give[:single] {
		m := g.unpacked(give.Offset)
		switch {
		case m != nil && m.free > at:
			continue // somebody has it, or it has to wait
		case m == nil && !e.isNew(give.Offset):
			continue // it is settled
		case m == nil:
			m = &message{offset: give.Offset, facts: e.facts(i)}
			if m.key == 0 { // it is given out for certain, so it need not go to the top of the heap and down again
				m.free = lockEnd(at, give.LockMs)
			}
			g.add(m)
		}
		if !keys.admit(m) {
			continue // it stays open, and is given out when its turn has come
		}
		if m.turn == 0 {
			m.turn = g.turn
		} else if !e.Dead {
			g.reopen(m, at)
		}
		m.turn, m.first = nextTurn(m.turn), cmp.Or(m.first, at)
		m.count++
		m.worker = ""
		g.hold(m, true, lockEnd(at, give.LockMs))
		res.Given[i] = m.given()
	}
	keys.end()
	g.pack(packable, res.Given[single:], at)
	g.next = max(g.next, e.UpTo)
	g.move(e.Lanes)
	return res
}

func (e *Take) facts(i int) facts {
	if i < len(e.Facts) {
		return e.Facts[i]
	}
	return facts{}
}

// isNew says that nobody has had a message before this event.
func (e *Take) isNew(o record.Offset) bool {
	return o >= e.Next && o < e.UpTo ||
		o < e.Next && slices.ContainsFunc(e.Lanes, func(l Lane) bool { return o >= l.Was && o < l.From })
}

func (g *group) add(m *message) {
	m.free = m.until(m.free)
	g.held += heldBy(m)
	g.open[m.offset] = m
	g.due.Push(m)
	g.due.fix(m, m.index)
	g.queueUp(m)
}

// until is when a message is free that is to wait until then: when it has expired, it need not wait.
func (m *message) until(free int64) int64 {
	if m.expires > 0 && !m.locked {
		return min(free, m.expires)
	}
	return free
}

func nextTurn(turn uint16) uint16 {
	if turn == math.MaxUint16 {
		return 1
	}
	return turn + 1
}

// later returns at+ms, or the largest number instead of an overflow.
func later(at, ms int64) int64 {
	if ms > math.MaxInt64-at {
		return math.MaxInt64
	}
	return at + ms
}

func (g *group) settle(it *Item, at int64) Outcome {
	if g.acceptPacked(it, at) {
		return Done
	}
	m := g.unpacked(it.Offset)
	switch {
	case m == nil && it.Offset < g.next:
		return Over
	case m == nil || !m.has(it, at):
		return Lost
	}
	if m.discarded() && (it.Verb != Accept || it.Strict) {
		return Over // only the leader ends it, when the dead letter is stored
	}
	if m.finished() {
		return Done // the same was said before
	}
	if g.txns.postpone(it) {
		return Done
	}
	switch it.Verb {
	case Accept:
		g.remove(m)
	case Finish:
		g.finish(m)
	case Extend:
		g.hold(m, true, lockEnd(at, it.Ms))
	case Lapse:
		if m.locked && m.free <= at {
			g.hold(m, false, later(m.free, it.Ms))
		}
	case Release, Return, Recall:
		if !m.locked {
			return Done // the same was said before
		}
		if it.Verb != Release && m.count > 0 {
			m.count--
		}
		if it.Verb == Recall {
			m.first = 0
		}
		if m.pinned() {
			at = 0 // such messages are free in the order of the log
		}
		g.hold(m, false, later(at, it.Ms))
	}
	return Done
}

// hold says until when a message is not given out, and whether somebody has it.
func (g *group) hold(m *message, locked bool, until int64) {
	g.held -= heldBy(m)
	m.locked = locked
	m.free = m.until(until)
	g.held += heldBy(m)
	g.due.fix(m, m.index)
}

// remove removes a message, and finished ones that have waited for its end.
func (g *group) remove(m *message) {
	for m != nil {
		g.held -= heldBy(m)
		g.due.remove(m.index)
		delete(g.open, m.offset)
		m = g.leave(m)
	}
}

func (g *group) purge(upTo record.Offset) {
	for offset, m := range g.open {
		if offset < upTo {
			g.remove(m)
		}
	}
	g.next, g.seen, g.lanes, g.pages, g.backlogs = max(g.next, upTo), seenIDs{}, nil, nil, nil
}

// rewind is for a clock that is set back, in Unix ms. Locks and pauses keep the time that they have left. A scheduled
// message keeps its date. But one with a key stays due if it was: its date may be when it was lined up (fifo.go).
func (g *group) rewind(from, to int64) {
	g.unpack()
	for _, m := range g.due {
		if m.turn > 0 && !m.finished() && !m.pinned() || m.key != 0 && m.free <= from {
			m.free = min(m.free, to+max(m.free-from, 0))
		}
	}
	heap.Init(&g.due)
}

// oldest is the first message that is not settled.
func (g *group) oldest() record.Offset {
	oldest := g.next
	for _, l := range g.lanes {
		oldest = min(oldest, l.from)
	}
	for i := range g.pages {
		oldest = min(oldest, g.pages[i].oldest)
	}
	for offset := range g.open {
		oldest = min(oldest, offset)
	}
	if len(g.spans) > 0 {
		oldest = min(oldest, g.spans[0].from+record.Offset(bits.TrailingZeros64(g.spans[0].open)))
	}
	return oldest
}

// free calls f for messages that may be given out, in no particular order, until it returns false. If it never does,
// next is when another message will be free; 0: none waits. No lock in a span may have expired at that time.
func (g *group) free(at int64, f func(*message) bool) (next int64) {
	next = g.packedUntil()
	g.due.walk(0, at, f, &next)
	return next
}

// dueHeap has the message that is free first at its top.
type dueHeap []*message

// walk visits the messages from i downwards that are free. Where one is not, those below it are not, either.
func (h dueHeap) walk(i int, at int64, f func(*message) bool, next *int64) bool {
	switch {
	case i >= len(h):
		return true
	case h[i].free > at:
		if *next == 0 || h[i].free < *next {
			*next = h[i].free
		}
		return true
	}
	return f(h[i]) && h.walk(2*i+1, at, f, next) && h.walk(2*i+2, at, f, next)
}

func (h dueHeap) Len() int { return len(h) }

// Less has messages that became free together in the order of the log.
func (h dueHeap) Less(i, j int) bool { return h[i].freeBefore(h[j]) }

func (m *message) freeBefore(other *message) bool {
	return m.free < other.free || m.free == other.free && m.offset < other.offset
}

// fix puts m at index i, and moves it up or down to its place. Every replica does this for every message, so it avoids
// the interface calls and swaps of heap.Fix.
func (h dueHeap) fix(m *message, i int) {
	for parent := (i - 1) / 2; i > 0 && m.freeBefore(h[parent]); i, parent = parent, (parent-1)/2 {
		h.put(h[parent], i)
	}
	for child := 2*i + 1; child < len(h); i, child = child, 2*child+1 {
		if child+1 < len(h) && h.Less(child+1, child) {
			child++
		}
		if !h[child].freeBefore(m) {
			break
		}
		h.put(h[child], i)
	}
	h.put(m, i)
}

func (h dueHeap) put(m *message, i int) { h[i], m.index = m, i }

func (h *dueHeap) remove(i int) {
	if last := h.Pop().(*message); i < len(*h) {
		h.fix(last, i)
	}
}

func (h dueHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *dueHeap) Push(x any) {
	m := x.(*message)
	m.index = len(*h)
	*h = append(*h, m)
}

func (h *dueHeap) Pop() any {
	last := len(*h) - 1
	m := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return m
}
