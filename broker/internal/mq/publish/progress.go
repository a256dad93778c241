package publish

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// progress follows the messages of one call of DeadLetter, so that a destination that keeps some of them waiting does
// not make the source's next leader repeat the others. Its slices have an element for each message.
type progress struct {
	move     moves.Move
	keep     bool // see mq.QueueSettings.KeepDeadLetters
	outcomes mq.Outcomes
	routed   []bool // a queue has the message, as keep demands
	begun    []bool // a copy is stored
	reported []bool
}

func newProgress(move moves.Move, outcomes mq.Outcomes, keep bool) *progress {
	n := len(outcomes)
	return &progress{move, keep, outcomes, make([]bool, n), make([]bool, n), make([]bool, n)}
}

// noteStored records that a copy is stored.
func (s *Service) noteStored(ctx context.Context, p *progress, l letter) {
	p.begun[l.index] = true
	if p.keep && !p.routed[l.index] && l.Copy == nil {
		p.routed[l.index] = s.exists(ctx, l.Queue)
	}
}

// awaitLetters waits for the outcomes of an attempt, and reports its progress meanwhile.
func (s *Service) awaitLetters(ctx context.Context, c *collector, p *progress) error {
	for {
		select {
		case <-c.done:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(fullPause):
		}
		var waiting []letter
		for i, l := range c.letters {
			if c.stored[i].Load() {
				s.noteStored(ctx, p, l)
			} else {
				waiting = append(waiting, l)
			}
		}
		if len(waiting) > 0 {
			p.report(waiting)
		}
	}
}

// report tells the source the indexes of the messages that have succeeded. At least one copy is waiting.
func (p *progress) report(waiting []letter) {
	skip := slices.Clone(p.reported)
	for _, l := range waiting {
		skip[l.index] = true
	}
	var stored []int
	for i, err := range p.outcomes {
		succeeded := err == nil && (p.routed[i] || !p.keep)
		if succeeded && !skip[i] {
			stored = append(stored, i)
		}
	}
	removed := p.move.Report(stored, fmt.Errorf("queue %q is full or unavailable", waiting[0].Queue.Name.Name))
	for _, i := range stored {
		p.reported[i] = removed
	}
}

// interrupt leaves the messages without a stored copy to the source's next leader, and returns the other waiting
// copies. Those may exceed a length limit, because the next leader would store every copy of their messages again.
func (p *progress) interrupt(waiting []letter) (rest []letter) {
	for _, l := range waiting {
		if p.begun[l.index] {
			l.overLimit = true
			rest = append(rest, l)
		} else {
			p.outcomes[l.index] = moves.ErrInterrupted
		}
	}
	return rest
}
