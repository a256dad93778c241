package publish

import (
	"context"
	"math"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/broker/route"
)

// A moved message is in the first batch, and a client's message is in that batch or waits behind it.
func TestOnlyOrphansAreWithdrawn(t *testing.T) {
	for name, c := range map[string]struct {
		due, ended, shared bool
		inDoubt            idempotent.Doubt
		kept               int
		restarts           bool
	}{
		"leader stays":       {due: true, kept: 2},
		"dead letter":        {ended: true, kept: 2},
		"orphan":             {due: true, ended: true, shared: true, kept: 1},
		"in doubt":           {due: true, ended: true, inDoubt: true, kept: 1, restarts: true},
		"in doubt with more": {due: true, ended: true, shared: true, inDoubt: true, kept: 2},
	} {
		s := New(Config{Route: new(route.Router)})
		defer s.Close()
		to := s.stalled()
		p := &producer{s: s, o: s.outboxes[addressOf(to[0].Queue)]}
		p.numbers.Advance(1)
		term, end := context.WithCancel(t.Context())
		defer end()
		s.sendLetters(term, []letter{{Destination: to[0], message: &mq.Message{}, due: c.due}})
		first := &batch{entries: s.take(p.o, 0, math.MaxInt), inDoubt: c.inDoubt}
		s.send(&mq.Message{}, to, &receipt{})
		if c.shared {
			first.entries = append(first.entries, s.take(p.o, 0, math.MaxInt)...)
		}
		p.batches = []*batch{first}
		if c.ended {
			end()
		}
		p.withdrawOrphans()
		kept := len(p.o.waiting)
		for _, b := range p.batches {
			kept += len(b.entries)
		}
		if restarts := p.numbers.Sequence() == 0; kept != c.kept || restarts != c.restarts {
			t.Errorf("%s: %d messages are kept, and a new epoch begins: %t", name, kept, restarts)
		}
	}
}
