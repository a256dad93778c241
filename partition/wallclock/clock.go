package wallclock

import (
	"slices"
	"sync/atomic"
	"time"
)

// skewMax is how far two clocks may differ and still agree.
const skewMax = time.Minute

// Clock is a machine's wall clock, unless most brokers agree on another time. A Guard alone cannot tell a clock that
// goes wrong from one that is put right, and sees nothing wrong with one that was wrong from the start.
//
// A Clock may be used by many goroutines.
type Clock struct {
	own    func() time.Time
	ask    func() []time.Duration
	asking chan struct{} // a lock
	again  chan struct{} // see Outvoted
	last   atomic.Pointer[comparison]
}

// comparison is what a Clock has found out. It holds until the machine's clock jumps.
type comparison struct {
	wall   time.Time     // the machine's, as of passed
	passed time.Time     // with a monotonic reading
	by     time.Duration // how far the majority is ahead; 0: no majority disagrees
}

// NewClock returns a Clock that has not asked anybody yet. own is the machine's clock. ask returns how far the clocks
// of other brokers are ahead of own. It must return soon, and must not call the Clock.
func NewClock(own func() time.Time, ask func() []time.Duration) *Clock {
	c := &Clock{own: own, ask: ask, asking: make(chan struct{}, 1), again: make(chan struct{}, 1)}
	c.last.Store(&comparison{wall: own().Round(0), passed: time.Now()})
	return c
}

// Now returns the time. After a jump of the machine's clock, Now first waits for the other brokers to tell theirs.
func (c *Clock) Now() time.Time {
	now, _ := c.read()
	return now
}

func (c *Clock) read() (now time.Time, outvoted bool) {
	now, last := c.own(), c.last.Load()
	if last.jumped(now) {
		c.asking <- struct{}{}
		if newest := c.last.Load(); newest == last || newest.jumped(c.own()) { // it may have begun before the jump
			c.compare()
		}
		<-c.asking
		now, last = c.own(), c.last.Load()
	}
	if last.by == 0 {
		return now, false
	}
	return now.Round(0).Add(last.by), true
}

// Compare asks the other brokers. It returns how far their majority is ahead; 0: no majority disagrees.
func (c *Clock) Compare() time.Duration {
	c.asking <- struct{}{}
	defer func() { <-c.asking }()
	c.compare()
	return c.last.Load().by
}

// Outvoted signals after a comparison has ended against the machine's clock. Compare should be called again soon: that
// clock may be the first of several that are being put right.
func (c *Clock) Outvoted() <-chan struct{} { return c.again }

// compare is called with the lock. Where too few answer to decide, what was found before holds.
func (c *Clock) compare() {
	next := &comparison{wall: c.own().Round(0), passed: time.Now()}
	by, decided := majority(c.ask())
	if last := c.last.Load(); !decided && !last.jumped(c.own()) {
		by = last.by
	}
	next.by = by
	c.last.Store(next)
	if by != 0 {
		select {
		case c.again <- struct{}{}:
		default:
		}
	}
}

func (c *comparison) jumped(now time.Time) bool {
	return (now.Sub(c.wall) - time.Since(c.passed)).Abs() > skewMax
}

// majority returns how far most clocks, this machine's included, are ahead of this machine's.
func majority(others []time.Duration) (by time.Duration, decided bool) {
	all := append(slices.Clone(others), 0)
	slices.Sort(all)
	by = all[len(all)/2]
	agree := 0
	for _, d := range all {
		if d >= by-skewMax && d <= by+skewMax {
			agree++
		}
	}
	if agree < 2 || agree <= len(all)/2 {
		return 0, false
	}
	if by.Abs() <= skewMax {
		return 0, true
	}
	return by, true
}
