package wallclock

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestClock(t *testing.T) {
	const year = 365 * 24 * time.Hour
	type others = []time.Duration
	synctest.Test(t, func(t *testing.T) {
		own, theirs := year, others(nil) // against the true time
		c := NewClock(func() time.Time { return time.Now().Add(own) }, func() (ahead []time.Duration) {
			for _, d := range theirs {
				ahead = append(ahead, d-own)
			}
			return ahead
		})
		g := Guard{Clock: c}
		g.Believe(time.Now().Add(own), time.Now())
		for _, x := range []struct {
			story  string
			own    time.Duration
			theirs others
			want   time.Duration
		}{
			{"one against one", year, others{0}, year},
			{"wrong from the start", year, others{0, 0}, 0},
			{"a broker is away", year, others{0}, 0},
			{"all are away", year, nil, 0},
			{"put right while they are", 0, nil, 0},
			{"a jump back", -50 * year, others{0, 0}, 0},
			{"another broker is wrong", 0, others{0, year}, 0},
			{"two others are, in different ways", 0, others{year, 2 * year}, 0},
			{"a small difference", time.Second, others{0, 0}, time.Second},
			{"all have slept", time.Hour, others{time.Hour, time.Hour}, time.Hour},
		} {
			jumps := x.own != own
			if own, theirs = x.own, x.theirs; !jumps { // a jump needs no call of Compare
				c.Compare()
			}
			if got := time.Until(c.Now()); got != x.want {
				t.Errorf("%s: the clock is %s ahead, want %s", x.story, got, x.want)
			}
			again := false
			select {
			case <-c.Outvoted():
				again = true
			default:
			}
			if again != (own != x.want) {
				t.Errorf("%s: the clocks are to be compared again soon: %t", x.story, again)
			}
			got, jumped := g.Believe(time.Now().Add(own), time.Now())
			if time.Until(got) > x.want || own > x.want && jumped == 0 {
				t.Errorf("%s: the guard believes a time %s ahead, jumped by %s", x.story, time.Until(got), jumped)
			}
		}
	})
}
