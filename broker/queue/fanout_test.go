package queue

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

var fanOut = Settings{FanOut: true, Queue: true, Only: []string{"0"}}

func TestIdleSubscriptionsCostNothing(t *testing.T) {
	withFan(t, fanOut, func(t *testing.T, p *fanPartition) {
		const n = 2500
		p.subscribe(n)
		rounds()
		others, seventh := make(chan struct{}, 1), make(chan struct{}, 1)
		defer p.service.Watch("7", seventh)()
		for i := 8; i < n; i++ {
			defer p.service.Watch(fmt.Sprint(i), others)()
		}
		p.atMost("an idle hour", work{}, func() { time.Sleep(time.Hour) })
		p.atMost("no match", work{1000, 20, 1}, func() { p.sendTo(nobody, 1000); rounds() })
		if at := p.machine.Unsettled(); at != 1000 {
			t.Errorf("retention stops at %d", at)
		}
		p.atMost("one new filter", work{0, 30, 0}, func() { p.setFilter("3", n); rounds() })
		// An idle tender has a tick pending. Use it up, or the next records start a round whose write is counted below.
		p.machine.leader.Load().revisit("9")
		synctest.Wait()
		p.atMost("a count", work{1000, 10, 0}, func() {
			p.sendTo(nobody, 1000)
			if c, err := p.service.Count(t.Context(), "9"); err != nil || c != (Counts{Oldest: 2000}) {
				t.Errorf("%+v, %v", c, err)
			}
			synctest.Wait()
		})
		p.sendTo(7, 1)
		if synctest.Wait(); len(seventh) == 0 {
			t.Error("the match woke nobody")
		}
		p.sendTo(nobody, 1000)
		p.sendTo(7, 1)
		rounds()
		if c, err := p.service.Count(t.Context(), "7"); err != nil || c.Ready != 2 || p.machine.Unsettled() != 2000 {
			t.Errorf("%+v, %v; retention stops at %d", c, err, p.machine.Unsettled())
		}
		p.atMost("a receive", work{2, 60, 2}, func() { p.wantOnly("7", 2000, 3001) })
		if rounds(); len(others) > 0 || p.machine.Unsettled() != 3002 {
			t.Errorf("%d needless wakeups; retention stops at %d", len(others), p.machine.Unsettled())
		}
	})
}

func TestBacklogsShareReadsAfterFailover(t *testing.T) {
	s := fanOut
	s.Expire, s.DeadLetter = time.Hour, "dead"
	withFan(t, s, func(t *testing.T, p *fanPartition) {
		const n, gap = 300, 100
		p.subscribe(2 * n)
		for i := range n {
			p.sendTo(i, 1)
			p.sendTo(nobody, gap-1)
		}
		rounds()
		p.atMost("a failover", work{2 * n * gap, 100 * n, n + 2}, func() {
			p.fail()
			for i := range n / 2 {
				p.wantOnly(fmt.Sprint(2*i), record.Offset(2*i*gap))
				p.wantOnly(fmt.Sprint(n + i))
			}
			rounds()
		})
		p.atMost("waiting backlogs", work{1, 20, 1}, func() { p.sendTo(nobody, 1); time.Sleep(restMax / 2) })
		time.Sleep(time.Hour)
		if dead, at := len(p.dead()), p.machine.Unsettled(); dead != n/2 || at != n*gap+1 {
			t.Errorf("%d dead letters; retention stops at %d", dead, at)
		}
	})
}

func TestMatchesBeyondTheList(t *testing.T) {
	withFan(t, fanOut, func(t *testing.T, p *fanPartition) {
		p.subscribe(2)
		rounds()
		for range 25 {
			p.sendTo(0, 1000)
			p.sendTo(1, 1)
		}
		rounds()
		if listed := len(p.service.matchesOf(t.Context(), p, "0", 0).offsets); listed != matchesMax {
			t.Errorf("%d matches are listed", listed)
		}
		if many, few := len(p.receive("0", 30_000)), len(p.receive("1", 30)); many != 25_000 || few != 25 {
			t.Errorf("received %d and %d", many, few)
		}
		rounds()
		p.atMost("afterwards", work{1000, 20, 1}, func() { p.sendTo(nobody, 1000); rounds() })
	})
}

func TestFloorSkipsNoMatch(t *testing.T) {
	for name, send := range map[string]func(*fanPartition){
		"stale filter":               func(p *fanPartition) { p.commitFilter("0", 5); p.sendTo(5, 1) },
		"stale filter on new leader": func(p *fanPartition) { p.commitFilter("0", 5); p.sendTo(5, 1); p.fail() },
		"lost advance": func(p *fanPartition) {
			p.delay.Store(true)
			p.sendTo(0, 1)
			for p.delayed.Swap(nil) == nil {
				time.Sleep(cursorPause)
			}
		},
		"late advance": func(p *fanPartition) {
			p.must(p.service.Seek(p.t.Context(), Attempt{}, "0", 0, false))
			for p.delay.Store(true); p.delayed.Load() == nil; {
				time.Sleep(cursorPause)
			}
			p.sendTo(0, 1)
		},
		"unreadable log": func(p *fanPartition) {
			p.unreadable.Store(true)
			p.sendTo(0, 1)
			rounds()
			if _, err := p.service.Take(p.t.Context(), TakeRequest{Group: "0", Max: 1}); err == nil {
				p.t.Error("the receiver sees no error")
			}
			p.unreadable.Store(false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFan(t, fanOut, func(t *testing.T, p *fanPartition) {
				p.subscribe(3)
				rounds()
				send(p)
				p.sendTo(nobody, 10)
				rounds()
				if at, _ := p.service.Position("1"); at != 11 {
					t.Errorf("an idle subscription is at %d", at)
				}
				p.wantOnly("0", 0)
			})
		})
	}
}

func TestNoFloorBeforeItsFeatureLevel(t *testing.T) {
	withFan(t, Settings{}, func(t *testing.T, p *fanPartition) {
		p.subscribe(2)
		rounds()
		p.sendTo(1, 1)
		rounds()
		if at, _ := p.service.Position("0"); at != 1 || p.machine.currentFloor() != (floor{}) {
			t.Errorf("position %d, floor %+v", at, p.machine.currentFloor())
		}
		p.wantOnly("1", 0)
	})
}

// Each subscription gets exactly its matches, in order, whatever happens between the receives.
func TestFanOutModel(t *testing.T) {
	for seed := range uint64(24) {
		s := fanOut
		s.Order, s.Priorities = seed%4 == 1, seed%8 == 2
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withFan(t, s, func(t *testing.T, p *fanPartition) { runFanOutModel(t, p, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func runFanOutModel(t *testing.T, p *fanPartition, rng *rand.Rand) {
	const n = 6
	p.subscribe(n)
	wants, next, sent := [n]int{0, 1, 2, 3, 4, 5}, [n]record.Offset{}, []int(nil)
	pending := func(i int) (out []record.Offset) {
		for o := max(next[i], p.Offsets().LogStart); int(o) < len(sent); o++ {
			if sent[o] == wants[i] {
				out = append(out, o)
			}
		}
		return out
	}
	for range 300 {
		i, ctx := rng.IntN(n), t.Context()
		name, want := fmt.Sprint(i), pending(i)
		if len(want) > 0 && p.machine.Unsettled() > want[0] {
			t.Fatalf("retention may remove offset %d of subscription %s", want[0], name)
		}
		switch op := rng.IntN(40); {
		case op < 12:
			to, count := rng.IntN(2*n), 1+rng.IntN(12)
			p.sendTo(to, count)
			sent = append(sent, slices.Repeat([]int{to}, count)...)
		case op < 22:
			time.Sleep(time.Duration(rng.IntN(2500)) * time.Millisecond)
		case op < 33:
			most := 1 + rng.IntN(30)
			got := p.receive(name, most)
			if !slices.Equal(got, want[:min(most, len(want))]) {
				t.Fatalf("subscription %s got %v, want %d of %v", name, got, most, want)
			} else if len(got) > 0 {
				next[i] = got[len(got)-1] + 1
			}
		case op < 35:
			p.fail()
		case op == 35:
			next[i] = record.Offset(rng.IntN(len(sent) + 1))
			p.must(p.service.Seek(ctx, Attempt{}, name, next[i], false))
		case op == 36:
			p.must(p.service.Forget(ctx, Attempt{}, name))
			wants[i], next[i] = rng.IntN(n), record.Offset(rng.IntN(len(sent)+1))
			p.setFilter(name, wants[i])
			p.must(p.service.Seek(ctx, Attempt{}, name, next[i], true))
		case op == 37:
			wants[i], next[i] = wants[(i+1)%n], next[(i+1)%n]
			p.setFilter(name, wants[i])
			p.must(p.service.Like(ctx, Attempt{}, name, fmt.Sprint((i+1)%n)))
		case op == 38 && rng.IntN(4) == 0:
			p.trim()
		case !p.settings.Priorities:
			c, err := p.service.Count(ctx, name)
			p.must(err)
			shown, err := p.service.Browse(ctx, name, 0, 1000, 1<<20)
			if p.must(err); c.Ready != len(want) || len(shown) != len(want) {
				t.Fatalf("subscription %s counts %+v and shows %d of %v", name, c, len(shown), want)
			}
		}
	}
	for i := range n {
		p.wantOnly(fmt.Sprint(i), pending(i)...)
	}
}

// A ledger that is updated step by step agrees with one that is built from a checkpoint.
func TestLedgerAgreesWithRestoredReplica(t *testing.T) {
	m, now := NewMachine(nil), time.UnixMilli(1000)
	for i := range manyGroups + 10 {
		m.Apply(encoded(&Seek{Group: fmt.Sprint(i), To: 1000}), now, 1)
	}
	for i, ev := range []Event{
		&advance{moves: []move{{"1", 1000, 1001, true}, {"2", 1000, 1000, true}}, floor: 1005},
		&Take{Group: "1", Next: 1005, UpTo: 1007, Give: []Give{{1005, 50}}, Later: []Later{{1006, 1 << 40}}},
		&PageOut{Group: "1", List: []Waiting{{Later: Later{1006, 1 << 40}}}},
		&Copy{Group: "3", From: "2"},
		&advance{after: 1, floor: 2000},
		nil, // the clock is set back
		&Seek{Group: "4", To: 1},
		&Forget{Group: "4"},
		&Forget{Group: "1"},
	} {
		before, other := m.Summary(), NewMachine(nil)
		b, _ := m.Checkpoint()
		if err := other.Restore(b); err != nil {
			t.Fatal(err)
		}
		var views []string
		for _, replica := range []*Machine{m, other} {
			if ev == nil {
				replica.Rewind(now, time.UnixMilli(0))
			} else {
				replica.Apply(encoded(ev), now, 2)
			}
			b, _ := replica.Checkpoint()
			_, paged := replica.OldestCommand()
			if paged != (i >= 2 && i < 8) {
				t.Errorf("step %d: pages: %v", i, paged)
			}
			views = append(views, fmt.Sprint(string(b), replica.Summary(), replica.oldestNamed(), replica.floor))
		}
		if views[0] != views[1] || bytes.Equal(before, m.Summary()) {
			t.Fatalf("step %d: the replicas differ, or the summary is unchanged", i)
		}
	}
}

// BenchmarkFanOutState measures operations on the state of 100,000 subscriptions.
func BenchmarkFanOutState(b *testing.B) {
	const n = 100_000
	p := newFan(b, fanOut)
	defer func() { p.service.LeaderStop() }()
	for p.subscribe(n); p.machine.currentFloor().followers < n; {
		time.Sleep(cursorPause)
	}
	state, _ := p.machine.Checkpoint()
	change := func() { p.machine.Apply(encoded(&Purge{Group: "1"}), time.Now(), 1) }
	run := func(name string, f func()) {
		b.Run(name, func(b *testing.B) {
			for f(); b.Loop(); {
				f()
			}
		})
	}
	run("checkpoint", func() { _, _ = p.machine.Checkpoint() })
	run("restore", func() { p.must(NewMachine(nil).Restore(state)) })
	run("digest", func() { change(); p.machine.Summary() })
	run("retention", func() { change(); p.machine.Unsettled() })
	var memory runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&memory)
	b.Logf("per subscription: %d bytes of checkpoint, %d bytes of heap", len(state)/n, memory.HeapAlloc/n)
	run("failover", func() { p.fail(); p.wantOnly("1") })
}
