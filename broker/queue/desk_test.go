package queue

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// TestSteadySender: calls end although each command finds another message that nobody gets now.
func TestSteadySender(t *testing.T) {
	for name, settings := range map[string]Settings{"delay": {Delay: time.Hour}, "priorities": {Priorities: true}} {
		synctest.Test(t, func(t *testing.T) {
			p := newFake(t, settings)
			defer p.service.LeaderStop()
			const endless = 100
			var commands atomic.Int32
			p.sender = func() {
				if commands.Add(1) < endless {
					p.send(1)
				}
			}
			p.send(1)
			_, err := p.service.Count(t.Context(), "")
			if p.take(1); err != nil || commands.Load() >= endless {
				t.Errorf("%s: a count and a take ended after %d commands: %v", name, commands.Load(), err)
			}
		})
	}
}

// TestFailingMessageLetsOthersPass: it has no backoff and no limit of deliveries. Only its own key waits for it.
func TestFailingMessageLetsOthersPass(t *testing.T) {
	for kind, want := range map[string]int{"plain": 6, "priorities": 6, "order": 5} {
		synctest.Test(t, func(t *testing.T) {
			p := newFake(t, Settings{Lock: time.Minute, Order: kind == "order", Priorities: kind == "priorities"})
			defer p.service.LeaderStop()
			p.sendKeyed(2, []byte("fails"))
			p.sendKeyed(5, []byte("works"))
			done := 0
			for range 20 {
				m, verb := p.take(1)[0], Release
				if m.Offset > 0 {
					done, verb = done+1, Accept
				}
				p.settle(m, Settlement{Item: Item{Verb: verb}})
			}
			if done != want {
				t.Errorf("%s: %d other messages are done, want %d", kind, done, want)
			}
		})
	}
}

// TestLookBeginsNoGroup: the leader may look for expired messages of a group that has just been removed. If that
// brought the group back, it would keep all messages in the log.
func TestLookBeginsNoGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{})
		defer p.service.LeaderStop()
		p.send(3)
		p.trim()
		if _, err := p.service.Take(t.Context(), TakeRequest{Group: "gone"}); err != nil || p.service.Begun("gone") {
			t.Errorf("the group is there again: %v", err)
		}
	})
}

// TestDueBesideManyLocks: messages come back from pages while workers hold most of what may be open.
func TestDueBesideManyLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const scheduled = 100
		p := newFake(t, Settings{Lock: time.Hour, OpenMax: 200})
		defer p.service.LeaderStop()
		p.sendWith(scheduled, record.Due(time.Now().Add(time.Minute)))
		p.send(160)
		for len(p.take(10)) > 0 {
		}
		time.Sleep(time.Minute)
		for i := range scheduled {
			got := p.take(1)
			if len(got) == 0 {
				t.Fatalf("only %d of %d messages were given out when they were due", i, scheduled)
			}
			p.settle(got[0], Settlement{Item: Item{Verb: Accept}})
		}
	})
}

// TestKeptForWhoHasNotCome: a subscription may not have received from this partition yet, while others have.
func TestKeptForWhoHasNotCome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Queue: true, Only: []string{"quick", "late"}})
		defer p.service.LeaderStop()
		p.send(3)
		for i, want := range []record.Offset{0, 3} {
			name := p.settings.Only[i]
			if err := p.service.Purge(t.Context(), Attempt{}, name); err != nil || p.machine.Unsettled() != want {
				t.Errorf("when %s is through, offset %d is needed, want %d: %v", name, p.machine.Unsettled(), want, err)
			}
		}
	})
}

// TestRemovedMessagesDoNotCount: retention or an operator has removed messages that workers have had.
func TestRemovedMessagesDoNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Minute})
		defer p.service.LeaderStop()
		p.send(3)
		p.settle(p.take(2)[0], Settlement{Item: Item{Verb: Release}})
		p.trim()
		p.send(1)
		for _, after := range []time.Duration{0, time.Hour} {
			time.Sleep(after)
			if c, err := p.service.Count(t.Context(), ""); err != nil || c != (Counts{Ready: 1, Oldest: 3}) {
				t.Errorf("after %s: %+v, %v", after, c, err)
			}
		}
	})
}
