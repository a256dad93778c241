package queue

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
)

// holdAll takes messages under pinned locks until there are no more.
func (p *fakePartition) holdAll() (held []Message) {
	for {
		got, err := p.service.Take(p.t.Context(), TakeRequest{Max: giveAtOnce, MaxBytes: 1 << 20, Lock: UntilSettled})
		if err != nil {
			p.t.Fatal(err)
		}
		if len(got) == 0 {
			return held
		}
		held = append(held, got...)
	}
}

// withBacklog runs a test on a queue with more messages than openMax, under a memory limit.
func withBacklog(t *testing.T, poolBytes int64, test func(*testing.T, *fakePartition, *MemoryPool)) {
	withQueue(t, Settings{Queue: true, Lock: time.Minute, HoldMore: true}, func(t *testing.T, p *fakePartition) {
		memory := NewMemoryPool(poolBytes, hclog.NewNullLogger())
		p.chargeTo(memory.Open("jobs"))
		for range backlogMessages / 10_000 {
			p.send(10_000)
		}
		test(t, p, memory)
	})
}

const backlogMessages = 140_000

func TestHeldMessagesLeaveRoomForNewOnes(t *testing.T) {
	withBacklog(t, 1<<30, func(t *testing.T, p *fakePartition, _ *MemoryPool) {
		wantRoom := func(when string) {
			t.Helper()
			settings := p.service.cfg.Settings("")
			p.machine.view("", func(g *group, _ int64) {
				if room := g.room(&settings); room != openMax-heldCounted {
					t.Errorf("%s, there is room for %d messages", when, room)
				}
			})
		}
		held := p.holdAll()
		if len(held) != backlogMessages {
			t.Fatalf("consumers hold %d messages", len(held))
		}
		wantRoom("while they are held")
		p.fail()
		if _, adopted, err := p.service.Adopt(t.Context()); err != nil || len(adopted) != backlogMessages {
			t.Errorf("the next leader has adopted %d locks, %v", len(adopted), err)
		}
		wantRoom("under the next leader")
		p.apply(encoded(returning("", held, Return)))
		wantRoom("when they are requeued")
		p.fail()
		wantRoom("after a start from a checkpoint")
	})
}

func TestHeldMessagesCauseNoPressure(t *testing.T) {
	withBacklog(t, 1<<30, func(t *testing.T, p *fakePartition, memory *MemoryPool) {
		if !p.service.Subscription("").MayHoldMore() {
			t.Error("an empty pool lends nothing")
		}
		p.alter(func(s *Settings) { s.Priorities = true })
		if p.service.Subscription("").MayHoldMore() {
			t.Error("a queue with priorities lends")
		}
		p.alter(func(s *Settings) { s.Priorities = false })
		p.setPolicy(func(p *Policy) { p.MaxBytes = 1 << 40 })
		if p.service.Subscription("").MayHoldMore() {
			t.Error("a queue with a length limit lends")
		}
		p.policy.Store(nil)
		memory.Open("others").Add(1 << 30 / lendingShare)
		if held := len(p.holdAll()); held != openMax || p.service.Subscription("").MayHoldMore() {
			t.Errorf("with no memory to lend, consumers hold %d messages, or may hold more", held)
		}
	})
}

// A fair queue may have more than openMax messages in flight without any pinned lock.
func TestFairQueueKeepsItsLimit(t *testing.T) {
	settings := Settings{Queue: true, Lock: time.Hour, HoldMore: true, Fair: true}
	withQueue(t, settings, func(t *testing.T, p *fakePartition) {
		for range backlogMessages / 10_000 {
			p.send(10_000)
		}
		inFlight := 0
		wantLimit := func(when string) {
			t.Helper()
			for taken := -1; taken != 0; inFlight += taken {
				got, err := p.service.Take(t.Context(), TakeRequest{Max: giveAtOnce, MaxBytes: 1 << 20})
				if err != nil {
					t.Fatal(err)
				}
				taken = len(got)
			}
			if inFlight != orderedMax {
				t.Fatalf("%s, %d messages are in flight", when, inFlight)
			}
		}
		wantLimit("without a memory limit")
		p.fail()
		wantLimit("after a start from a checkpoint")
	})
}

func TestFairQueueLendsToPinnedLocks(t *testing.T) {
	withBacklog(t, 1<<30, func(t *testing.T, p *fakePartition, _ *MemoryPool) {
		p.alter(func(s *Settings) { s.Fair = true })
		if held := len(p.holdAll()); held != backlogMessages {
			t.Errorf("consumers hold %d messages", held)
		}
	})
}
