package publish

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// orphaned reports whether an entry is the copy of a due message whose scheduler queue has lost its leader since. The
// next leader routes that message again, so the copy could only be a duplicate. A dead letter is never orphaned,
// because its source may have expired instead.
func (e entry) orphaned() bool {
	c, moved := e.receipt.publisher.(*collector)
	return moved && c.letters[e.receipt.sequence].due && c.ctx.Err() != nil
}

// withdrawOrphans comes before a retry. No attempt is in flight.
func (p *producer) withdrawOrphans() {
	if !p.holds(entry.orphaned) {
		return
	}
	needed := func(e entry) bool { return !e.orphaned() }
	for _, b := range p.batches {
		if bool(b.inDoubt) && slices.ContainsFunc(b.entries, needed) {
			return // it must be repeated with the same records and numbers
		}
	}
	p.renumber()
	p.takeAll()
	for _, b := range p.batches {
		p.withdraw(b, entry.orphaned, func(*mq.Queue) error { return moves.ErrInterrupted })
	}
	p.dropEmpty()
}
