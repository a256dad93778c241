package topology

import (
	"context"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// A match of a large pattern can take milliseconds, and every declaration matches all policies of its virtual host. So
// a tenant's large patterns are matched one at a time, with pauses. Otherwise its connections could keep all processors
// busy, and delay the broker's heartbeats.

const (
	// pauseFactor is the time of pauses for each unit of work, which leaves a tenant a quarter of one processor.
	pauseFactor = 3
	// pauseMin is the shortest pause. A tenant that owes less is not delayed.
	pauseMin = 50 * time.Millisecond
)

// pacer limits the processor time of one tenant's large patterns.
type pacer struct {
	ctx  context.Context // ends all pauses
	turn chan struct{}   // holds one element during a match and its pause
	// rested is when the pauses for all work so far would end. Only the holder of the turn uses it.
	rested time.Time
}

func (p *pacer) run(work func()) {
	p.turn <- struct{}{}
	defer func() { <-p.turn }()
	began := time.Now()
	work()
	if p.rested.Before(began) {
		p.rested = began
	}
	p.rested = p.rested.Add((1 + pauseFactor) * time.Since(began))
	if pause := time.Until(p.rested); pause >= pauseMin {
		select {
		case <-time.After(pause):
		case <-p.ctx.Done():
		}
	}
}

// pacers has a *pacer for each tenancy.Key that has had a large pattern.
type pacers struct{ byTenant sync.Map }

// pace returns a pattern itself, unless it is large.
func (all *pacers) pace(ctx context.Context, k tenancy.Key, p pattern) nameMatcher {
	if !p.large() {
		return p
	}
	own, _ := all.byTenant.LoadOrStore(k, &pacer{ctx: ctx, turn: make(chan struct{}, 1)})
	return pacedPattern{p, own.(*pacer)}
}

type pacedPattern struct {
	pattern pattern
	pacer   *pacer
}

func (p pacedPattern) matches(name string) (matches bool) {
	p.pacer.run(func() { matches = p.pattern.matches(name) })
	return matches
}
