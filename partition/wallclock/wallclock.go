// Package wallclock guards what expires by age against a clock that was set wrong.
package wallclock

import (
	"sync"
	"time"
)

const (
	// jumpMax is how far a wall clock may get ahead of the time that has passed before that counts as a jump.
	jumpMax = time.Hour
	// jumpBelieved is how long the clock must stay there to be believed.
	jumpBelieved = 24 * time.Hour
)

// Guard keeps a clock that was set wrong from having everything deleted as old. A jump ahead is not believed for a day,
// in which somebody may put the clock right; time goes on at its usual pace meanwhile. Going back is harmless, as less
// is old then, and to return within a day is no jump. Without a Clock, a Guard cannot see that a clock was wrong
// already at the first call. It may be used by many goroutines.
type Guard struct {
	// Clock takes the place of the wall clock while most brokers disagree with that; nil: nothing does.
	Clock *Clock

	mu     sync.Mutex
	wall   time.Time     // as of passed
	passed time.Time     // with a monotonic reading
	since  time.Time     // when the jump was noticed; zero: there was none
	by     time.Duration // how far it went; negative: back
}

// Believe returns the time to go by, and by how much the clock has jumped ahead of that (0: it is believed). now is
// what the wall clock says, passed a reading of the monotonic one.
func (g *Guard) Believe(now, passed time.Time) (t time.Time, jumped time.Duration) {
	if g.Clock != nil {
		if agreed, outvoted := g.Clock.read(); outvoted {
			t, jumped = g.believe(agreed, passed)
			return t, jumped + max(now.Sub(agreed), 0)
		}
	}
	return g.believe(now, passed)
}

func (g *Guard) believe(now, passed time.Time) (t time.Time, jumped time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.passed.IsZero() {
		steady := g.wall.Add(passed.Sub(g.passed))
		if ahead := now.Sub(steady); ahead.Abs() > jumpMax {
			if g.since.IsZero() || (ahead-g.by).Abs() > jumpMax {
				g.since, g.by = passed, ahead
			}
			if passed.Sub(g.since) < jumpBelieved {
				if ahead < 0 {
					return now, 0
				}
				return steady, ahead
			}
		}
	}
	g.wall, g.passed, g.since = now.Round(0), passed, time.Time{}
	return now, 0
}
