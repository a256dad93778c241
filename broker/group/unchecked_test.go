package group

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestUncheckedClockExpiresNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var checked atomic.Bool
		l := newFakeLog(t, 1, Settings{})
		l.brokers[0].cfg.ClockChecked = checked.Load
		b := l.start(0)
		defer l.stop()
		commitFor(t, b, "g")
		for _, want := range []bool{true, false} {
			time.Sleep(8 * 24 * time.Hour) // virtual time
			if got := hasOffsets(t, b, "g"); got != want {
				t.Errorf("clock checked: %t, offsets kept: %t", checked.Load(), got)
			}
			checked.Store(true)
		}
	})
}
