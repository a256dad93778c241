package wallclock

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// The answers of a comparison during which the clock jumps do not agree, so it says nothing about the new time.
func TestJumpDuringAComparison(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ahead atomic.Int64
		c := NewClock(func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }, func() []time.Duration {
			first := time.Duration(-ahead.Load())
			<-time.After(time.Second)
			return []time.Duration{first, time.Duration(-ahead.Load())}
		})
		go c.Compare()
		synctest.Wait()
		ahead.Store(int64(24 * time.Hour))
		if off := time.Until(c.Now()); off.Abs() > skewMax {
			t.Errorf("the time is off by %v", off)
		}
	})
}
