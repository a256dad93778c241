package txn

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestUncheckedClockExpiresNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var checked atomic.Bool
		n := newCluster(t).follow()
		n.cfg.ClockChecked = checked.Load
		n.takeOver()
		defer n.LeaderStop()
		n.init()
		for _, want := range []bool{true, false} {
			time.Sleep(8 * 24 * time.Hour) // virtual time
			n.machine.view("x", func(p *producer) {
				if got := p != nil; got != want {
					t.Errorf("clock checked: %t, ID kept: %t", checked.Load(), got)
				}
			})
			checked.Store(true)
		}
	})
}
