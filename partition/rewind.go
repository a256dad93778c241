package partition

import (
	"context"
	"time"
)

// The state machine's clock only moves forward. After one entry of a leader whose clock was a year ahead, it would
// stand still for a year, and no lock of a queue would end. So a leader that finds it far ahead sets it back.
//
// That leader may be the one whose clock is wrong. The next leader's first entry then moves the clock forward again,
// which ends locks early. Nothing may be removed for that, so the clock of a compacted topic, by which tombstones go,
// is not set back. Nor is that of a Machine that is no Rewinder.

// aheadMax is how far the state machine's clock may be ahead of the leader's.
const aheadMax = time.Minute

// Rewinder is a Machine whose clock may be set back.
type Rewinder interface {
	Machine
	// Rewind is called as Apply is. The clock was at from, and goes on at to, which is earlier.
	Rewind(from, to time.Time)
}

// rewindClock is called by the leader. What fails is left to the next upkeep.
func (r *Replica) rewindClock() {
	r.state.mu.RLock()
	ahead := time.Until(time.Unix(0, r.state.clock)) // raft stamps entries with time.Now
	r.state.mu.RUnlock()
	_, can := r.cfg.Machine.(Rewinder)
	if ahead <= aheadMax || !can || r.compacts(r.settings.Load()) || r.cfg.MayRewind == nil || !r.cfg.MayRewind() {
		return
	}
	ctx, cancel := context.WithTimeout(r.stopCtx, proposeTimeout)
	defer cancel()
	if _, err := r.propose(ctx, submission{data: rewindCommand{}.encode(), upkeep: true}); err == nil {
		r.logger.Warn("the partition's clock was ahead of this broker's, and was set back: check the clocks of all brokers",
			"partition", r.cfg.Name, "by", ahead.Round(time.Second))
	}
}

// rewind applies a rewindCommand.
func (s *state) rewind(to time.Time) {
	ns := to.UnixNano()
	if to.IsZero() || ns <= 0 || ns >= s.clock {
		return
	}
	if m, ok := s.host.(Rewinder); ok {
		m.Rewind(time.Unix(0, s.clock).UTC(), to.UTC())
	}
	s.clock, s.lastBatch = ns, min(s.lastBatch, ns)
	for p := s.producers.open.oldest; p != nil; p = p.newer {
		p.open.since = min(p.open.since, ns) // or nobody would ask whether the transaction hangs
	}
}
