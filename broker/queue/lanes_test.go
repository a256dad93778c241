package queue

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// TestLanesFarApart: between two urgent messages are more others than are looked at for one command.
func TestLanesFarApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Hour, Priorities: true})
		defer func() { p.service.LeaderStop() }()
		p.sendWith(1, record.Priority(9))
		for range 5 {
			p.send(passAtOnce / 2)
		}
		p.sendWith(1, record.Priority(9))
		last := p.end - 1
		for _, want := range []record.Offset{0, last, 1} {
			if got := p.take(1); len(got) != 1 || got[0].Offset != want {
				t.Fatalf("got %+v; it should be message %d", got, want)
			}
		}
	})
}

// TestLanesExpire: messages that expire in their lane are gone, also if nothing else happens to the queue.
func TestLanesExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Queue: true, Lock: time.Hour, Priorities: true})
		defer func() { p.service.LeaderStop() }()
		p.sendWith(3, record.Expires(time.Now().Add(time.Minute)))
		if c, err := p.service.Count(t.Context(), ""); err != nil || c.Ready != 3 {
			t.Fatalf("%+v, %v", c, err)
		}
		time.Sleep(2 * time.Minute)
		if n, _, err := p.service.Ready(""); err != nil || n != 0 {
			t.Errorf("%d messages are ready, %v", n, err)
		}
	})
}

// TestExpiryIsAltered: messages that nobody comes for expire by a setting that is new.
func TestExpiryIsAltered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Queue: true, Lock: time.Hour, DeadLetter: "dead"})
		defer func() { p.service.LeaderStop() }()
		p.send(2)
		time.Sleep(time.Minute)
		synctest.Wait()
		p.alter(func(s *Settings) { s.Expire = time.Second })
		p.service.TopicsChanged()
		time.Sleep(time.Minute)
		if len(p.dead()) != 2 {
			t.Errorf("%d messages have expired", len(p.dead()))
		}
	})
}

// TestOldSettingsExpireNothing: a leader that has just started may know a time to live that was taken back since.
func TestOldSettingsExpireNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Queue: true, Lock: time.Hour, DeadLetter: "dead", Expire: time.Second})
		defer func() { p.service.LeaderStop() }()
		p.alone.Store(true)
		p.send(2)
		time.Sleep(time.Minute)
		synctest.Wait()
		p.alter(func(s *Settings) { s.Expire = 0 })
		p.alone.Store(false)
		time.Sleep(time.Minute)
		if got, err := p.service.Take(t.Context(), TakeRequest{Max: 2, MaxBytes: 1 << 10}); err != nil || len(got) != 2 {
			t.Errorf("%d of 2 messages are left, %d have expired: %v", len(got), len(p.dead()), err)
		}
	})
}
