package queue

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

func (p *fakePartition) take(most int) []Message {
	p.t.Helper()
	got, err := p.service.Take(context.Background(), TakeRequest{Max: most, MaxBytes: 1 << 20})
	if err != nil {
		p.t.Fatal(err)
	}
	return got
}

func (p *fakePartition) settle(m Message, s Settlement) Outcome {
	p.t.Helper()
	s.Offset, s.Turn = m.Offset, m.Turn
	outcomes, err := p.service.Settle(context.Background(), "", []Settlement{s})
	if err != nil {
		p.t.Fatal(err)
	}
	return outcomes[0]
}

// TestDeadLetters: what was given out too often goes to the dead-letter topic, also when no worker comes any more, and
// once that topic can be written to.
func TestDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Second, Deliveries: 3, DeadLetter: "dead"})
		defer func() { p.service.LeaderStop() }()
		p.refuseDead(errors.New("no leader"))
		p.send(2)
		for range 3 {
			if got := p.take(5); len(got) != 2 {
				t.Fatalf("%d messages", len(got))
			}
			time.Sleep(time.Second)
		}
		time.Sleep(5 * time.Second)
		if got := p.take(5); len(got) > 0 {
			t.Fatalf("given out again: %+v", got)
		}
		p.refuseDead(nil)
		p.fail() // another leader finds them by itself
		time.Sleep(20 * time.Second)
		if len(p.dead()) != 2 || string(p.dead()[1].Record.Value) != "1" || p.dead()[0].Count != 3 ||
			p.dead()[0].Reason != ReasonDeliveries {
			t.Fatalf("%+v", p.dead())
		}
		if c, err := p.service.Count(t.Context(), ""); err != nil || c != (Counts{Oldest: 2}) {
			t.Errorf("%+v, %v", c, err)
		}
	})
}

// TestDeadLettersAreRefused: the leader pauses before it tries again, also with messages that have expired.
func TestDeadLettersAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Queue: true, Lock: time.Second, Expire: time.Second, DeadLetter: "dead"})
		defer func() { p.service.LeaderStop() }()
		p.refuseDead(errors.New("no leader"))
		p.send(2)
		time.Sleep(10 * buryAgain)
		p.refuseDead(nil)
		time.Sleep(2 * buryAgain)
		if p.refused < 5 || p.refused > 10 || len(p.dead()) != 2 {
			t.Errorf("%d tries, %d dead letters", p.refused, len(p.dead()))
		}
	})
}

// TestReject: the message is buried before it is settled, and not at all if it was somebody else's.
func TestReject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Second, Deliveries: 5, DeadLetter: "dead"})
		defer func() { p.service.LeaderStop() }()
		p.send(1)
		first := p.take(1)[0]
		time.Sleep(time.Second)
		second := p.take(1)[0]
		if got := p.settle(first, Settlement{Reject: true, Reason: "late"}); got != Lost || len(p.dead()) > 0 {
			t.Fatalf("a worker that has lost its message: %v, %+v", got, p.dead())
		}
		p.refuseDead(errors.New("no leader"))
		if _, err := p.service.Settle(t.Context(),
			"", []Settlement{{Item: Item{Offset: 0, Turn: second.Turn}, Reject: true}}); err == nil {
			t.Fatal("it is settled, and buried nowhere")
		}
		p.refuseDead(nil)
		if got := p.settle(second, Settlement{Reject: true, Reason: "no such address"}); got != Done || len(p.dead()) != 1 ||
			p.dead()[0].Reason != "no such address" {
			t.Fatalf("%v, %+v", got, p.dead())
		}
	})
}

// TestBackoff: pauses grow with the deliveries.
func TestBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Minute, Backoff: time.Second, BackoffMax: 5 * time.Second})
		defer func() { p.service.LeaderStop() }()
		p.send(1)
		for _, pause := range []time.Duration{1, 2, 4, 5, 5} {
			m := p.take(1)
			p.settle(m[0], Settlement{Item: Item{Verb: Release}, Backoff: true})
			time.Sleep(pause*time.Second - time.Millisecond)
			if got := p.take(1); len(got) > 0 {
				t.Fatalf("given out before %v have passed", pause*time.Second)
			}
			time.Sleep(time.Millisecond)
		}
	})
}

// TestManyWorkers: each message goes to one of them, and they share fairly.
func TestManyWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Hour})
		defer func() { p.service.LeaderStop() }()
		p.send(1000)
		var mu sync.Mutex
		seen := map[record.Offset]int{}
		var wg sync.WaitGroup
		for range 100 {
			wg.Go(func() {
				for got := p.take(3); len(got) > 0; got = p.take(3) {
					mu.Lock()
					for _, m := range got {
						seen[m.Offset]++
					}
					mu.Unlock()
				}
			})
		}
		wg.Wait()
		for offset, n := range seen {
			if n != 1 {
				t.Errorf("message %d was given out %d times", offset, n)
			}
		}
		if len(seen) != 1000 {
			t.Errorf("%d messages were given out", len(seen))
		}
	})
}

// TestCustomerLeaves: what nobody was there to take is given to others.
func TestCustomerLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Hour})
		defer func() { p.service.LeaderStop() }()
		p.send(1)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if got, err := p.service.Take(ctx, TakeRequest{Max: 1, MaxBytes: 1}); err == nil {
			p.settle(got[0], Settlement{Item: Item{Verb: Return}}) // it was quicker
		}
		synctest.Wait()
		if got := p.take(1); len(got) != 1 || got[0].Count != 1 {
			t.Errorf("%+v", got)
		}
	})
}

// TestBounds: a message that does not fit stays for the next call, and nothing overtakes it. That holds for new
// messages and for those whose locks have ended.
func TestBounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Minute})
		defer func() { p.service.LeaderStop() }()
		p.send(2)
		p.sendKeyed(1, make([]byte, 5000))
		p.send(2)
		p.sendKeyed(1, make([]byte, 5000))
		for round := range 2 {
			for i, step := range []struct {
				bound Bound
				want  []record.Offset
			}{
				{FitAfterFirst, []record.Offset{0, 1}}, {Fit, nil}, {FitAfterFirst, []record.Offset{2}},
				{Loose, []record.Offset{3, 4, 5}},
			} {
				got, err := p.service.Take(t.Context(), TakeRequest{Max: 10, MaxBytes: 1000, Bound: step.bound})
				if err != nil || !slices.EqualFunc(got, step.want, func(m Message, o record.Offset) bool { return m.Offset == o }) {
					t.Fatalf("round %d, step %d: %d messages, want %v: %v", round, i, len(got), step.want, err)
				}
			}
			time.Sleep(time.Hour) // on the virtual clock
		}
	})
}

// TestForget: nothing stays of a group, however many come and go while a broker leads.
func TestForget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Hour})
		defer func() { p.service.LeaderStop() }()
		p.send(1)
		got, err := p.service.Take(t.Context(), TakeRequest{Group: "g", Max: 1, MaxBytes: 1})
		if err != nil || len(got) != 1 {
			t.Fatalf("%+v, %v", got, err)
		}
		time.Sleep(time.Minute)
		if err := p.service.Forget(t.Context(), Attempt{}, "g"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if term, err := p.service.lead(); err != nil || len(term.desks) > 0 {
			t.Errorf("%d desks are left, %v", len(term.desks), err)
		}
	})
}

// TestWatch: a call that waits is woken by new messages, by released ones, and by the end of the term.
func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Hour})
		defer func() { p.service.LeaderStop() }()
		var m []Message
		for _, c := range []struct {
			name  string
			wakes func()
		}{
			{"message", func() { p.send(1) }},
			{"release", func() { p.settle(m[0], Settlement{Item: Item{Verb: Release}}) }},
			{"term", func() { p.service.LeaderStop() }},
		} {
			m = p.take(10)
			ch := make(chan struct{}, 1)
			cancel := p.service.Watch("", ch)
			if len(ch) > 0 {
				<-ch
			}
			c.wakes()
			synctest.Wait()
			if len(ch) == 0 {
				t.Errorf("%s: nobody was woken", c.name)
			}
			cancel()
		}
		if _, _, err := p.service.Ready(""); api.CodeOf(err) != api.CodeNotCoordinator {
			t.Errorf("after the term: %v", err)
		}
	})
}

// TestWordsOfOthers: a worker still has a message when its group is set back, or removed and made anew. What it says
// about the message does not count for the worker who gets it next.
func TestWordsOfOthers(t *testing.T) {
	for name, again := range map[string]func(ctx context.Context, s *Service) error{
		"seek": func(ctx context.Context, s *Service) error { return s.Seek(ctx, Attempt{}, "g", 0, false) },
		"like": func(ctx context.Context, s *Service) error { return s.Like(ctx, Attempt{}, "g", "other") },
		"anew": func(ctx context.Context, s *Service) error {
			return errors.Join(s.Forget(ctx, Attempt{}, "g"), s.Seek(ctx, Attempt{}, "g", 0, true))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newFake(t, Settings{Lock: time.Minute})
				defer func() { p.service.LeaderStop() }()
				p.send(1)
				take := func() Item {
					got, err := p.service.Take(t.Context(), TakeRequest{Group: "g", Max: 1, MaxBytes: 1})
					if err != nil || len(got) != 1 {
						t.Fatalf("%+v, %v", got, err)
					}
					return Item{Offset: got[0].Offset, Turn: got[0].Turn, Verb: Accept}
				}
				if err := p.service.Seek(t.Context(), Attempt{}, "other", 0, true); err != nil {
					t.Fatal(err)
				}
				first := take()
				if err := again(t.Context(), p.service); err != nil {
					t.Fatal(err)
				}
				p.fail()
				second := take()
				list := []Settlement{{Item: first}, {Item: second}}
				if got, err := p.service.Settle(t.Context(), "g", list); err != nil || got[0] != Lost || got[1] != Done {
					t.Errorf("%v, %v", got, err)
				}
			})
		})
	}
}

// TestCutOffFromSettings: a leader that has not heard of new settings for a while ends nothing by the old ones.
func TestCutOffFromSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Queue: true, Lock: time.Hour, Expire: time.Second})
		defer func() { p.service.LeaderStop() }()
		p.send(1)
		time.Sleep(time.Minute)
		p.alone.Store(true)
		time.Sleep(time.Minute)
		p.send(2)
		time.Sleep(time.Minute)
		if _, err := p.service.Take(t.Context(), TakeRequest{Max: 2, MaxBytes: 1 << 10}); err == nil {
			t.Error("messages are given out, and others are not, by old settings")
		}
		p.alter(func(s *Settings) { s.Expire, s.DeadLetter = 0, "dead" })
		p.alone.Store(false)
		got := p.take(2)
		if len(got) != 2 {
			t.Fatalf("%d of 2 messages are left", len(got))
		}
		p.alone.Store(true)
		time.Sleep(time.Minute)
		reject := []Settlement{{Item: Item{Offset: got[0].Offset, Turn: got[0].Turn}, Reject: true}}
		if _, err := p.service.Settle(t.Context(), "", reject); !api.CodeOf(err).Retriable() {
			t.Errorf("a message is rejected by old settings: %v", err)
		}
		p.alone.Store(false)
		if _, err := p.service.Settle(t.Context(), "", reject); err != nil || len(p.dead()) != 1 {
			t.Errorf("%d dead letters, %v", len(p.dead()), err)
		}
	})
}

// TestSavedPositionsAreLeftAlone: nothing becomes a dead letter twice because a position was saved, and nothing is kept
// for a position that has ended.
func TestSavedPositionsAreLeftAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Queue: true, Lock: time.Hour, Expire: time.Minute, DeadLetter: "dead"})
		defer func() { p.service.LeaderStop() }()
		p.saved = time.Now().Add(24 * time.Hour)
		p.send(3)
		p.take(1)
		if err := p.service.Like(t.Context(), Attempt{}, savedGroup, ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Hour)
		if len(p.dead()) != 3 || p.machine.Unsettled() != 0 {
			t.Errorf("%d dead letters of 3; what is kept begins at %d", len(p.dead()), p.machine.Unsettled())
		}
		time.Sleep(24 * time.Hour)
		if p.machine.Unsettled() != 3 {
			t.Errorf("what is kept begins at %d", p.machine.Unsettled())
		}
	})
}

// TestLongestFirst: where more messages are due than workers can take, those that have waited for longest go first.
func TestLongestFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Queue: true, Lock: time.Minute})
		defer func() { p.service.LeaderStop() }()
		const n, stride = 1000, 7919
		for i := range n {
			p.sendWith(1, record.Due(time.Now().Add(time.Duration(1+i*stride%n)*time.Millisecond)))
		}
		p.take(1) // nothing is due; the queue knows them all now
		time.Sleep(time.Minute)
		for i := range n / 10 {
			for _, m := range p.take(10) {
				if due := int(m.Offset) * stride % n; due/10 != i {
					t.Fatalf("message %d was due as number %d, and given out as one of %d to %d", m.Offset, due, 10*i, 10*i+9)
				}
			}
		}
	})
}

// TestFullWatch: while as many messages are open as may be, new ones wake nobody. They would do so again and again.
func TestFullWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Queue: true, Lock: time.Minute, OpenMax: 10})
		defer func() { p.service.LeaderStop() }()
		p.send(20)
		m := p.take(20)
		if n, _, err := p.service.Ready(""); len(m) != 10 || n != 0 || err != nil {
			t.Fatalf("%d messages were given out, and %d are ready, %v", len(m), n, err)
		}
		ch := make(chan struct{}, 1)
		defer p.service.Watch("", ch)()
		synctest.Wait()
		if len(ch) > 0 {
			t.Error("woken for nothing")
		}
		p.settle(m[0], Settlement{Item: Item{Verb: Accept}})
		synctest.Wait()
		if n, _, err := p.service.Ready(""); len(ch) == 0 || n == 0 || err != nil {
			t.Errorf("%d messages are ready, %v, and nobody was woken", n, err)
		}
	})
}

// TestCountLaterBehindOthers: a delayed message counts as such although nobody has taken the one before it.
func TestCountLaterBehindOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Minute})
		defer func() { p.service.LeaderStop() }()
		p.send(1)
		p.sendWith(2, record.Due(time.Now().Add(time.Minute)))
		for _, want := range []Counts{{Ready: 1, Later: 2}, {Ready: 3}} {
			if c, err := p.service.Count(t.Context(), ""); err != nil || c != want {
				t.Errorf("%+v, %v; it should be %+v", c, err, want)
			}
			time.Sleep(time.Minute)
		}
	})
}

// TestSweep: a dead letter is in its topic when Sweep returns, without any time having passed.
func TestSweep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Minute, Deliveries: 1, DeadLetter: "dead"})
		defer func() { p.service.LeaderStop() }()
		p.send(2)
		p.settle(p.take(2)[0], Settlement{Item: Item{Verb: Release}})
		p.service.Sweep(t.Context(), "")
		if dead := p.dead(); len(dead) != 1 || dead[0].Record.Offset != 0 {
			t.Errorf("dead letters: %+v", dead)
		}
	})
}
