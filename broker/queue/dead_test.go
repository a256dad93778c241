package queue

import (
	"context"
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

// TestSweepBehindStuckBurial: while the dead-letter topic does not answer, only the first worker waits for it.
func TestSweepBehindStuckBurial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Minute, Deliveries: 1, DeadLetter: "dead"})
		defer func() { p.service.LeaderStop() }()
		p.service.cfg.Bury = func(ctx context.Context, _ string, _ []Dead) []error {
			<-ctx.Done()
			return []error{ctx.Err()}
		}
		p.send(1)
		p.settle(p.take(1)[0], Settlement{Item: Item{Verb: Release}})
		began := time.Now()
		for range 10 {
			ctx, cancel := context.WithTimeout(t.Context(), SweepWait)
			p.service.Sweep(ctx, "")
			cancel()
		}
		if took := time.Since(began); took != SweepWait {
			t.Errorf("ten sweeps took %v", took)
		}
	})
}

// TestDrop: old messages end without dead letters, whether a worker has had them or not. A rejected one still gets one.
func TestDrop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Queue: true, Lock: time.Second, Expire: time.Minute, Drop: true, DeadLetter: "dead"})
		defer func() { p.service.LeaderStop() }()
		p.send(3)
		p.settle(p.take(2)[0], Settlement{Item: Item{Verb: Accept}, Reject: true, Reason: ReasonExpired})
		for _, left := range []int{2, 0} {
			time.Sleep(45 * time.Second)
			synctest.Wait()
			c, err := p.service.Count(t.Context(), "")
			if err != nil || c.Ready+c.Locked+c.Dead != left || len(p.dead()) != 1 {
				t.Fatalf("%d dead letters; %+v, %v; want %d left", len(p.dead()), c, err, left)
			}
		}
	})
}

// TestDeadLettersKeepOrder: messages of one key that die together are written in order, also over several rounds.
func TestDeadLettersKeepOrder(t *testing.T) {
	for _, n := range []int{10, buryAtOnce + 200} {
		synctest.Test(t, func(t *testing.T) {
			p := newFake(t, Settings{Queue: true, Order: true, Lock: time.Second, Deliveries: 1, DeadLetter: "dead"})
			defer func() { p.service.LeaderStop() }()
			for key := range n / 10 {
				p.sendKeyed(10, []byte{byte(key)})
			}
			if got := len(p.take(buryAtOnce)) + len(p.take(buryAtOnce)); got != n {
				t.Fatalf("received %d of %d messages", got, n)
			}
			time.Sleep(time.Minute)
			dead := p.dead()
			if len(dead) != n {
				t.Fatalf("%d dead letters, want %d", len(dead), n)
			}
			for i, d := range dead {
				if int(d.Record.Offset) != i {
					t.Fatalf("dead letter %d of %d has offset %d", i, n, d.Record.Offset)
				}
			}
		})
	}
}
