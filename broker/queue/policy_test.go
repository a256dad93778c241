package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

func withPolicy(t *testing.T, set func(*Policy), test func(*testing.T, *fakePartition)) {
	withQueue(t, Settings{Queue: true, Lock: time.Minute, TTLHistory: true}, func(t *testing.T, p *fakePartition) {
		p.setPolicy(set)
		test(t, p)
	})
}

func (p *fakePartition) setPolicy(set func(*Policy)) {
	policy := &Policy{TTL: -1, MaxLength: -1, MaxBytes: -1, Redeliveries: -1,
		DeadLetter: func(ctx context.Context, dead []Dead) []error { return p.bury(ctx, "", dead) }}
	set(policy)
	p.policy.Store(policy)
	p.service.TopicsChanged()
}

func holding(most int) TakeRequest {
	return TakeRequest{Max: most, MaxBytes: 1 << 20, Lock: UntilSettled}
}

// hold takes messages until they are settled, and checks their offsets.
func (p *fakePartition) hold(most int, want ...record.Offset) []Message {
	p.t.Helper()
	got, err := p.service.Take(p.t.Context(), holding(most))
	if err != nil || !slices.EqualFunc(got, want, func(m Message, o record.Offset) bool { return m.Offset == o }) {
		p.t.Fatalf("got %+v, %v; want offsets %v", got, err, want)
	}
	return got
}

func (p *fakePartition) await(most int) <-chan []Message {
	out := make(chan []Message, 1)
	go func() {
		got, _ := p.service.Await(p.t.Context(), holding(most))
		out <- got
	}()
	synctest.Wait()
	return out
}

func (p *fakePartition) requeue(m Message) Outcome {
	return p.settle(m, Settlement{Item: Item{Verb: Release, Strict: true}})
}

// wantDead checks the offsets and reasons of all dead letters, after some virtual time.
func (p *fakePartition) wantDead(after time.Duration, want ...string) {
	p.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	var got []string
	for _, d := range p.dead() {
		got = append(got, fmt.Sprint(d.Record.Offset, " ", d.Reason))
	}
	if !slices.Equal(got, want) {
		p.t.Fatalf("dead letters %q, want %q", got, want)
	}
}

func numberHeader(key string, n int64) record.HeaderField {
	return record.HeaderField{Key: key, Value: fmt.Append(nil, n)}
}

func TestPinnedLocksAsStored(t *testing.T) {
	for i, pin := range []int64{pinHeld, pinRejected, pinExpired, pinLength, pinDeliveries} {
		g := newGroup()
		g.take(&Take{UpTo: 1, Give: []Give{{LockMs: pin}}}, 5000)
		if g.rewind(5000, 1000); g.open[0].free != 9e12+int64(i) {
			t.Errorf("lock %d is stored as %d", i, g.open[0].free)
		}
	}
}

func TestNewLeaderAdoptsOnlyPinnedLocks(t *testing.T) {
	withPolicy(t, func(*Policy) {}, func(t *testing.T, p *fakePartition) {
		p.send(2)
		m := p.hold(1, 0)[0]
		p.take(1)
		p.fail()
		if _, held, err := p.service.Adopt(t.Context()); err != nil || !slices.Equal(held, []Item{{Turn: m.Turn}}) {
			t.Fatal(held, err)
		}
		time.Sleep(2 * time.Minute)
		p.hold(2, 1)
	})
}

func TestRequeuedMessageGoesBeforeStock(t *testing.T) {
	withPolicy(t, func(*Policy) {}, func(t *testing.T, p *fakePartition) {
		p.send(1)
		first := p.hold(1, 0)[0]
		synctest.Wait() // a concurrent check for expired messages would return the stock
		p.service.Expect("", 10, UntilSettled)
		before := p.proposed.Load()
		p.send(2)
		if p.hold(1, 1); p.proposed.Load() != before {
			t.Error("the lock did not travel with the batch")
		}
		p.requeue(first)
		if got := p.hold(5, 0, 2); got[0].Count != 2 || got[1].Count != 1 {
			t.Errorf("%+v", got)
		}
	})
}

func TestTTLFiresWithoutClients(t *testing.T) {
	const ttl = 300 * time.Millisecond
	withPolicy(t, func(p *Policy) { p.TTL = ttl }, func(t *testing.T, p *fakePartition) {
		p.sendWith(1, numberHeader(record.DueHeader, time.Now().Add(ttl).UnixMilli()))
		p.sendWith(1, numberHeader(record.ExpiresHeader, time.Now().Add(ttl/3).UnixMilli()))
		p.send(1)
		p.wantDead(ttl/3 - time.Millisecond)
		p.wantDead(time.Millisecond, "1 expired")
		p.fail()
		p.wantDead(2*ttl/3, "1 expired", "2 expired")
		p.wantDead(ttl, "1 expired", "2 expired", "0 expired")
	})
}

func TestWaitingConsumerBeatsZeroLimits(t *testing.T) {
	for reason, set := range map[string]func(*Policy){
		ReasonExpired: func(p *Policy) { p.TTL = 0 }, ReasonLength: func(p *Policy) { p.MaxLength = 0 },
	} {
		withPolicy(t, set, func(t *testing.T, p *fakePartition) {
			p.send(1)
			waiting := p.await(2)
			p.wantDead(time.Minute, "0 "+reason)
			p.send(3)
			got := <-waiting
			if len(got) != 2 || got[0].Offset != 1 {
				t.Fatalf("%+v", got)
			}
			p.wantDead(2*enforceEvery, "0 "+reason, "3 "+reason)
			p.requeue(got[0])
			p.wantDead(2*enforceEvery, "0 "+reason, "3 "+reason, "1 "+reason)
		})
	}
}

func TestWaitingConsumerGetsNothingThatHasExpiredEarlier(t *testing.T) {
	in := func(key string, d time.Duration) record.HeaderField {
		return numberHeader(key, time.Now().Add(d).UnixMilli())
	}
	for _, priorities := range []bool{false, true} {
		withPolicy(t, func(p *Policy) { p.Priorities = priorities }, func(t *testing.T, p *fakePartition) {
			waiting := p.await(10)
			time.Sleep(time.Minute)
			p.sendWith(1, numberHeader(record.ExpiresHeader, 1))
			p.sendWith(1, in(record.ExpiresHeader, -time.Second))
			p.sendWith(1, in(record.DueHeader, time.Hour), in(record.ExpiresHeader, time.Second))
			p.wantDead(time.Minute, "0 expired", "1 expired", "2 expired")
			p.sendWith(1, in(record.DueHeader, time.Second), in(record.ExpiresHeader, time.Second)) // a TTL of 0
			if got := <-waiting; len(got) != 1 || got[0].Offset != 3 {
				t.Fatalf("%+v", got)
			}
		})
	}
}

// A Take passes a limited number of expired messages, so an answer that is not full does not prove an empty queue.
func TestShortAnswerRevivesNoBacklog(t *testing.T) {
	withPolicy(t, func(*Policy) {}, func(t *testing.T, p *fakePartition) {
		p.send(1)
		p.sendWith(2*giveAtOnce, numberHeader(record.ExpiresHeader, time.Now().Add(time.Second).UnixMilli()))
		p.send(1)
		time.Sleep(time.Minute)
		for _, want := range []record.Offset{0, 2*giveAtOnce + 1} {
			got, err := p.service.Await(t.Context(), holding(10))
			if err != nil || len(got) != 1 || got[0].Offset != want {
				t.Fatalf("got %d messages, %v; want only offset %d", len(got), err, want)
			}
		}
	})
}

func TestDiscardedMessagesWaitForTheirDeadLetters(t *testing.T) {
	withPolicy(t, func(p *Policy) { p.Redeliveries = 1 }, func(t *testing.T, p *fakePartition) {
		p.refuseDead(errors.New("no leader"))
		p.send(2)
		got := p.hold(2, 0, 1)
		if err := p.service.Discard(t.Context(), []Item{{Turn: got[0].Turn}}); err != nil {
			t.Fatal(err)
		}
		p.settle(got[0], Settlement{Item: Item{Verb: Accept, Strict: true}})
		p.requeue(got[0])
		p.requeue(got[1])
		p.requeue(p.hold(2, 1)[0])
		p.wantDead(time.Minute)
		p.hold(2)
		p.refuseDead(nil)
		p.fail()
		p.wantDead(0, "0 rejected", "1 deliveries")
		if c, err := p.service.Count(t.Context(), ""); err != nil || c != (Counts{Oldest: 2}) {
			t.Errorf("%+v, %v", c, err)
		}
	})
}

func TestPolicyChangeReachesIdleQueue(t *testing.T) {
	withPolicy(t, func(*Policy) {}, func(t *testing.T, p *fakePartition) {
		p.send(2)
		p.sendWith(5, numberHeader(record.DueHeader, time.Now().Add(time.Hour).UnixMilli()))
		p.wantDead(time.Minute)
		p.setPolicy(func(p *Policy) { p.MaxLength = 1 })
		p.wantDead(time.Minute, "0 length")
		p.setPolicy(func(p *Policy) { p.TTL = time.Second })
		p.wantDead(time.Minute, "0 length")
		p.hold(1, 1)
		p.send(1)
		p.wantDead(time.Second, "0 length", "7 expired")
	})
}

// TestLengthLimitsAgainstModel compares a queue with a sorted list, through sends, takes, requeues and failovers.
func TestLengthLimitsAgainstModel(t *testing.T) {
	for seed := range uint64(24) {
		set := func(p *Policy) {
			p.Refuse, p.Priorities = seed&1 > 0, seed&2 > 0
			p.MaxLength, p.MaxBytes = []int64{7, -1, 7}[seed%3], []int64{-1, 17, 17}[seed%3]
		}
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withPolicy(t, set, func(t *testing.T, p *fakePartition) {
				m := lengthModel{p: p, rng: rand.New(rand.NewPCG(seed, 0))}
				for range 300 {
					m.step()
					if c, err := p.service.Count(t.Context(), ""); err != nil || c.Ready != len(m.ready) ||
						c.Locked != len(m.held) {
						t.Fatalf("%+v, %v; want ready %v", c, err, m.ready)
					}
				}
				if synctest.Wait(); len(p.dead()) != m.dropped {
					t.Errorf("%d dead letters, want %d", len(p.dead()), m.dropped)
				}
			})
		})
	}
}

type lengthModel struct {
	p          *fakePartition
	rng        *rand.Rand
	priorities []int64 // by offset
	ready      []record.Offset
	held       []Message
	dropped    int
}

func (m *lengthModel) fits(offsets []record.Offset) bool {
	policy, bytes := m.p.policy.Load(), 0
	for _, o := range offsets {
		bytes += len(fmt.Sprint(o))
	}
	return (policy.MaxLength < 0 || len(offsets) <= int(policy.MaxLength)) &&
		(policy.MaxBytes < 0 || bytes <= int(policy.MaxBytes))
}

func (m *lengthModel) step() {
	policy := m.p.policy.Load()
	switch n := m.rng.IntN(20); {
	case n < 12:
		next, priority := record.Offset(len(m.priorities)), m.rng.Int64N(3)
		refused, err := m.p.service.Admit(m.p.t.Context(), []int{len(fmt.Sprint(next))}, func() error {
			m.p.sendWith(1, numberHeader(record.PriorityHeader, priority))
			return nil
		})
		if want := policy.Refuse && !m.fits(append(m.ready, next)); err != nil || want != (len(refused) > 0) {
			m.p.t.Fatalf("refused %v, %v, with ready %v", refused, err, m.ready)
		} else if !want {
			m.ready, m.priorities = append(m.ready, next), append(m.priorities, priority)
		}
	case n < 16:
		first := m.ready[:min(n-11, len(m.ready))]
		m.held, m.ready = append(m.held, m.p.hold(n-11, first...)...), m.ready[len(first):]
	case n < 19 && len(m.held) > 0:
		i := m.rng.IntN(len(m.held))
		time.Sleep(enforceEvery)
		m.p.requeue(m.held[i])
		m.ready = append(m.ready, m.held[i].Offset)
		m.held = slices.Delete(m.held, i, i+1)
	default:
		synctest.Wait()
		m.p.fail()
	}
	if slices.Sort(m.ready); policy.Priorities {
		slices.SortStableFunc(m.ready, func(a, b record.Offset) int { return cmp.Compare(m.priorities[b], m.priorities[a]) })
	}
	for !policy.Refuse && !m.fits(m.ready) {
		m.ready, m.dropped = m.ready[1:], m.dropped+1
	}
}

func TestRequeueToAFullQueueOutlastsACount(t *testing.T) {
	withPolicy(t, func(p *Policy) { p.MaxLength = 1 }, func(t *testing.T, p *fakePartition) {
		p.send(1)
		m := p.hold(1, 0)[0]
		p.send(1)
		release := Settlement{Item: Item{Offset: m.Offset, Turn: m.Turn, Verb: Release, Strict: true}}
		if _, err := p.service.SettleForRedelivery(t.Context(), []Settlement{release}); err != nil {
			t.Fatal(err)
		}
		p.count()
		p.hold(1, 0)
	})
}
