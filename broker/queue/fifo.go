package queue

import (
	"cmp"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

// A FIFO queue of SQS differs from other queues with an order:
//
//   - A worker gets as many messages of one key as there are, before it gets any of the next key.
//   - The key goes first whose first message has been free for longest. So a message that fails lets other keys pass.
//   - A message comes again when its own lock ends, even if its worker still has later ones with the same key.

// aheadMin is how many more free messages than the customers want are looked at, to find those with the same key.
const aheadMin = 100

// lookahead has the messages among which a pass chooses.
type lookahead struct {
	runs  [][]message // each has the messages of one key in the order of the log, or one message without a key
	index map[key]int // into runs
	count int
}

func newLookahead(free []message) *lookahead {
	a := &lookahead{index: map[key]int{}}
	for _, m := range free {
		a.add(m)
	}
	return a
}

func (a *lookahead) add(m message) {
	i, ok := a.index[m.key]
	if !ok || m.key == 0 {
		i = len(a.runs)
		a.runs, a.index[m.key] = append(a.runs, nil), i
	}
	a.runs[i] = append(a.runs[i], m)
	a.count++
}

// byKey returns the messages in the order in which they are given out. Nothing may be added afterwards.
func (a *lookahead) byKey() []message {
	slices.SortStableFunc(a.runs, func(x, y []message) int { return cmp.Compare(x[0].free, y[0].free) })
	return slices.Concat(a.runs...)
}

// lineUp opens a message that nobody has had, so that the same Take or a later one can give it out. It returns false
// when there are enough to choose from, with a key for each customer, or when there is no room.
func (p *pass) lineUp(r *record.Record, due int64, f facts) bool {
	enough := p.ahead.count >= p.deal.most+aheadMin && len(p.ahead.runs) >= len(p.deal.customers)
	since := p.settings.believedTime(p.clock) // a clock that is ahead may be set back, and the message would wait
	if enough || !p.postpone(r, max(due, since), f) {
		return false
	}
	if due > p.clock || p.busy[f.key] {
		p.busy[f.key] = f.key != 0
	} else {
		p.ahead.add(message{offset: r.Offset, free: since, facts: f})
	}
	return true
}
