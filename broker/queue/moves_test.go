package queue

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// deaths has each way in which the next message of a queue with one delivery becomes a dead letter.
var deaths = map[string]func(*fakePartition){
	"delivery limit": func(p *fakePartition) { p.settle(p.take(1)[0], Settlement{Item: Item{Verb: Release}}) },
	"reject": func(p *fakePartition) {
		m, s := p.take(1)[0], p.service
		list := []Settlement{{Item: Item{Offset: m.Offset, Turn: m.Turn, Verb: Accept}, Reject: true}}
		go func() { _, _ = s.Settle(p.t.Context(), "", list) }()
	},
	"discard": func(p *fakePartition) {
		m := p.take(1)[0]
		if err := p.service.Discard(p.t.Context(), []Item{{Offset: m.Offset, Turn: m.Turn}}); err != nil {
			p.t.Fatal(err)
		}
	},
}

func forEachDeath(t *testing.T, test func(t *testing.T, p *fakePartition, die func())) {
	for name, death := range deaths {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newFake(t, Settings{Queue: true, Lock: time.Minute, Deliveries: 1, DeadLetter: "dead"})
				defer func() { p.service.LeaderStop() }()
				test(t, p, func() {
					p.send(1)
					death(p)
					time.Sleep(2 * tendEvery)
				})
			})
		})
	}
}

func TestPauseFinishesMovesAndBeginsNone(t *testing.T) {
	forEachDeath(t, func(t *testing.T, p *fakePartition, die func()) {
		p.service.cfg.Bury = func(ctx context.Context, topic string, dead []Dead) []error {
			defer time.Sleep(5 * tendEvery)
			return p.bury(ctx, topic, dead)
		}
		die()
		resume, drained := p.service.Moves().Pause(t.Context(), time.Minute)
		if !drained || p.openMessages() != 0 {
			t.Errorf("drained: %t; the next leader would find %d messages", drained, p.openMessages())
		}
		die()
		if n := len(p.dead()); n != 1 {
			t.Errorf("%d dead letters during the pause, want 1", n)
		}
		resume()
		time.Sleep(10 * tendEvery)
		if n := len(p.dead()); n != 2 {
			t.Errorf("%d dead letters after the pause, want 2", n)
		}
	})
}

func TestStallLastsUntilDeadLettersAreStored(t *testing.T) {
	forEachDeath(t, func(t *testing.T, p *fakePartition, die func()) {
		refusal := errors.New("no such topic")
		p.refuseDead(refusal)
		die()
		if got := p.service.Stalls(time.Minute); len(got) > 0 {
			t.Errorf("at first: %v", got)
		}
		time.Sleep(3 * time.Minute)
		if got := p.service.Stalls(time.Minute); len(got) != 1 || !errors.Is(got[0].Cause, refusal) {
			t.Errorf("while the topic refuses: %v", got)
		}
		p.refuseDead(nil)
		time.Sleep(time.Minute)
		if got := p.service.Stalls(0); len(got) > 0 {
			t.Errorf("afterwards: %v", got)
		}
	})
}

func TestNothingBlocksScheduler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Queue: true})
		defer func() { p.service.LeaderStop() }()
		p.setPolicy(func(p *Policy) { p.Scheduler = true })
		due := time.Now().Add(time.Minute)
		p.send(1)
		p.sendWith(1, record.Expires(due.Add(time.Hour)))
		p.sendWith(1, numberHeader(record.DueHeader, due.UnixMilli()), record.Expires(due))
		p.hold(1)
		p.wantDead(59*time.Second, "0 expired", "1 expired")
		p.wantDead(2*time.Second, "0 expired", "1 expired", "2 expired")
	})
}
