package queue

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestUnfitDeadLetters: messages that cannot be written stay. Those behind them go without delay, and once.
func TestUnfitDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Queue: true, Lock: time.Second, Expire: time.Second, DeadLetter: "dead"})
		defer func() { p.service.LeaderStop() }()
		p.sendKeyed(buryAtOnce+1, []byte(unfitKey))
		time.Sleep(2 * tendEvery)
		p.send(5)
		for _, pause := range []time.Duration{buryAgain / 2, 3 * unfitAgain} {
			time.Sleep(pause)
			synctest.Wait()
			if c, err := p.service.Count(t.Context(), ""); err != nil || c.Dead != buryAtOnce+1 || len(p.dead()) != 5 {
				t.Fatalf("%d dead letters; %+v, %v", len(p.dead()), c, err)
			}
		}
	})
}

// TestLargeDeadLetters: a few of them are in memory at a time.
func TestLargeDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Queue: true, Lock: time.Second, Expire: time.Second, DeadLetter: "dead"})
		defer func() { p.service.LeaderStop() }()
		for range 20 {
			p.sendKeyed(1, make([]byte, buryBytes/8))
		}
		time.Sleep(time.Minute)
		if len(p.dead()) != 20 || p.mostDead > 8 {
			t.Errorf("%d dead letters, up to %d at a time", len(p.dead()), p.mostDead)
		}
	})
}
