package queue

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTotalBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Queue: true, Lock: time.Minute})
		defer p.service.LeaderStop()
		want := func(what string, backlog int64) {
			t.Helper()
			if got := p.machine.TotalBacklog(80, true); got != backlog {
				t.Errorf("%s: the backlog is %d, want %d", what, got, backlog)
			}
		}
		p.send(100)
		want("before the first worker", 80)
		p.take(1)
		p.takeAll("")
		want("one old message", 1)
		if err := p.service.Seek(t.Context(), Attempt{}, "slow", 30, true); err != nil {
			t.Fatal(err)
		}
		want("and a slow subscription", 51)
	})
}
