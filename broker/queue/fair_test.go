package queue

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

var fairQueue = Settings{Queue: true, Lock: time.Hour, Fair: true}

func (p *fakePartition) acceptAll(list []Message) int {
	for _, m := range list {
		p.settle(m, Settlement{Item: Item{Verb: Accept}})
	}
	return len(list)
}

func TestQuietTenant(t *testing.T) {
	for _, quiet := range [][]byte{[]byte("quiet"), nil} {
		for _, delay := range []time.Duration{0, time.Minute} {
			s := fairQueue
			s.Delay = delay
			withQueue(t, s, func(t *testing.T, p *fakePartition) {
				p.sendKeyed(2000, []byte("noisy"))
				p.sendKeyed(1, quiet)
				time.Sleep(delay)
				p.acceptAll(p.expect(1, 0))
				p.acceptAll(p.expect(1, 2000))
				p.expect(3, 1, 2, 3) // a tenant that is alone is not throttled
				p.fail()
				p.sendKeyed(2, quiet)
				time.Sleep(delay)
				p.expect(3, 2001, 2002, 4)
			})
		}
	}
}

// TestSlowTenant: a tenant whose messages take long does not come to occupy all workers.
func TestSlowTenant(t *testing.T) {
	for _, slow := range [][]byte{[]byte("slow"), nil} {
		withQueue(t, fairQueue, func(t *testing.T, p *fakePartition) {
			p.sendKeyed(50, []byte("fast"))
			p.sendKeyed(50, slow)
			p.acceptAll(p.expect(2, 0, 50)[:1])
			for offset := range record.Offset(49) {
				p.acceptAll(p.expect(1, offset+1))
			}
		})
	}
}

func TestFailingMessageOfTenant(t *testing.T) {
	withQueue(t, fairQueue, func(t *testing.T, p *fakePartition) {
		p.sendKeyed(5, []byte("a"))
		p.sendKeyed(100, []byte("b"))
		done := 0
		for range 30 {
			if got := p.take(1); got[0].Offset == 0 {
				p.settle(got[0], Settlement{Item: Item{Verb: Release}})
			} else if p.acceptAll(got); got[0].Offset < 5 {
				done++
			}
		}
		if done != 4 {
			t.Errorf("%d of the 4 messages behind the failing one were delivered", done)
		}
	})
}

// TestFairModel: with a backlog beyond the limit of open messages, each message is delivered until it is acknowledged,
// never early and never to two workers.
func TestFairModel(t *testing.T) {
	s := fairQueue
	s.OpenMax = 200
	withQueue(t, s, func(t *testing.T, p *fakePartition) {
		rng, due := rand.New(rand.NewPCG(2, 0)), map[record.Offset]time.Time{}
		var held []Message
		for round := 0; round < 600 || len(due)+len(held) > 0; round++ {
			if round > 3000 {
				t.Fatalf("%d messages are left", len(due))
			}
			if n := 1 + rng.IntN(15); round < 600 {
				at := time.Now().Add(time.Duration(rng.IntN(4)/3) * time.Minute)
				for i := range record.Offset(n) {
					due[p.Offsets().Stable+i] = at
				}
				p.sendKeyed(n, [][]byte{nil, {1}, {1}, {2}, {byte(round)}}[rng.IntN(5)], record.Due(at))
			}
			got := p.take(1 + rng.IntN(10))
			for _, m := range got {
				if at, ok := due[m.Offset]; !ok || at.After(time.Now()) {
					t.Fatalf("round %d: message %d is not deliverable", round, m.Offset)
				}
				delete(due, m.Offset)
			}
			for _, m := range held {
				verb := Accept
				if rng.IntN(5) == 0 {
					verb, due[m.Offset] = Release, time.Now()
				}
				p.settle(m, Settlement{Item: Item{Verb: verb}})
			}
			if held = got; round%50 == 0 {
				p.fail()
			}
			p.machine.view("", func(g *group, _ int64) {
				if len(g.open) > s.OpenMax {
					t.Errorf("round %d: %d open messages", round, len(g.open))
				}
			})
			time.Sleep(time.Second)
		}
		p.expectCounts(Counts{})
	})
}

// TestFairRetention: a new retention period applies to the messages that were read ahead.
func TestFairRetention(t *testing.T) {
	for _, period := range []time.Duration{time.Minute, 4 * time.Minute} {
		s := fairQueue
		s.Drop, s.Expire, s.DeadLetter = true, 2*time.Minute, "dead"
		withQueue(t, s, func(t *testing.T, p *fakePartition) {
			p.sendKeyed(100, []byte("a"))
			p.acceptAll(p.take(1))
			p.service.LeaderStop()
			p.alter(func(s *Settings) { s.Expire = period })
			p.fail()
			time.Sleep(period - 5*tendEvery)
			p.sendKeyed(2, []byte("a"))
			p.acceptAll(p.take(1))
			p.expectCounts(Counts{Ready: 100})
			time.Sleep(10 * tendEvery)
			if p.expect(10, 100, 101); len(p.dead()) > 0 {
				t.Errorf("%d dead letters", len(p.dead()))
			}
		})
	}
}
