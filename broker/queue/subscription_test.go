package queue

import (
	"encoding/hex"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// withSubscriptions runs a test on a topic that is no queue, and whose groups "a" and "b" are queues with one policy.
func withSubscriptions(t *testing.T, set func(*Policy), test func(*testing.T, *fakePartition)) {
	withQueue(t, Settings{Lock: time.Minute, SkippedPages: true, OpenMax: 100}, func(t *testing.T, p *fakePartition) {
		p.configure = func(cfg *Config) {
			settings := cfg.Settings
			cfg.Settings = func(name string) Settings {
				if name == "" {
					return Settings{}
				}
				s := settings(name)
				s.AsQueue = true
				return s
			}
		}
		p.fail()
		p.setPolicy(set)
		for _, name := range []string{"a", "b"} {
			if err := p.service.Seek(t.Context(), Attempt{}, name, 0, true); err != nil {
				t.Fatal(err)
			}
		}
		test(t, p)
	})
}

// holdIn takes the messages of a group that a picker accepts, checks their offsets, and returns their deliveries.
func (p *fakePartition) holdIn(name string, by Picker, most int, want ...record.Offset) (items []Item) {
	p.t.Helper()
	req := holding(most)
	req.Group = name
	got, err := p.service.Select(p.t.Context(), req, by, false)
	if err != nil || !slices.EqualFunc(got, want, func(m Message, o record.Offset) bool { return m.Offset == o }) {
		p.t.Fatalf("%s got %+v, %v; want offsets %v", name, got, err, want)
	}
	for _, m := range got {
		items = append(items, Item{Offset: m.Offset, Turn: m.Turn})
	}
	return items
}

func (p *fakePartition) wantHeld(name string, want []Item) {
	p.t.Helper()
	if _, held, err := p.service.Subscription(name).Adopt(p.t.Context()); err != nil || !slices.Equal(held, want) {
		p.t.Fatalf("%s holds %v, %v; want %v", name, held, err, want)
	}
}

func TestNewLeaderResumesSubscriptions(t *testing.T) {
	withSubscriptions(t, func(p *Policy) { p.TTL = time.Hour }, func(t *testing.T, p *fakePartition) {
		p.send(2)
		a, b := p.holdIn("a", pickFrom(0), 2, 0, 1), p.holdIn("b", pickFrom(1), 2, 1)
		p.refuseDead(api.Errorf(api.CodeLeaderNotAvailable, "no leader"))
		if err := p.service.Subscription("a").Discard(t.Context(), a[:1]); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		p.fail()
		p.refuseDead(nil)
		p.wantDead(time.Minute, "0 rejected")
		p.wantHeld("a", a[1:])
		p.wantHeld("b", b)
		p.wantDead(time.Hour, "0 rejected", "0 expired")
		if dead := p.dead(); dead[0].Group != "a" || dead[1].Group != "b" || p.service.Begun("") {
			t.Fatalf("dead letters %+v; the own group has begun: %t", dead, p.service.Begun(""))
		}
	})
}

func TestTransactionSpansSubscriptions(t *testing.T) {
	for _, commit := range []bool{true, false} {
		withSubscriptions(t, func(*Policy) {}, func(t *testing.T, p *fakePartition) {
			p.send(1)
			held := map[string][]Item{"a": p.holdIn("a", pickFrom(0), 1, 0), "b": p.holdIn("b", pickFrom(0), 1, 0)}
			for name, items := range held {
				ok, err := p.service.Subscription(name).Prepare(t.Context(), 7, items, func() (uint64, error) { return 3, nil })
				if !ok || err != nil {
					t.Fatal(ok, err)
				}
			}
			if err := p.service.Subscription("a").Discard(t.Context(), held["a"]); err != nil {
				t.Fatal(err)
			}
			p.fail()
			p.wantDead(time.Minute)
			if open := p.service.PreparedBefore(time.Now()); len(open) != 1 || open[7] != 3 {
				t.Fatalf("open transactions %v", open)
			}
			if err := p.service.Resolve(t.Context(), 7, 3, commit); err != nil {
				t.Fatal(err)
			}
			if commit {
				p.wantDead(time.Minute)
				p.wantHeld("b", nil)
			} else {
				p.wantDead(time.Minute, "0 rejected")
				p.wantHeld("b", held["b"])
			}
			p.wantHeld("a", nil)
		})
	}
}

// A stored command prepares transaction 3 of producer 7 for the first delivery of offset 0 in the group "a".
func TestStoredNamedPrepare(t *testing.T) {
	cmd, _ := hex.DecodeString("c101" + "1307" + "0161" + "0703" + "010001")
	if now := encoded(&namedPrepare{"a", Prepare{Transaction{7, 3}, []Item{{Turn: 1}}}}); !slices.Equal(now, cmd) {
		t.Fatalf("the command is now %x", now)
	}
	m, at := NewMachine(nil), time.UnixMilli(100)
	m.Apply(encoded(&Take{Group: "a", UpTo: 1, Give: []Give{{0, pinHeld}}}), at, 1)
	m.Apply(cmd, at, 2)
	m.Apply(m.EndTransactions(func(producer int64, number uint64) bool { return producer == 7 && number == 3 }), at, 3)
	if open := m.groups["a"].open; len(open) != 0 || len(m.preparing) != 0 {
		t.Fatalf("open messages %v, groups with transactions %v", open, m.preparing)
	}
}

func TestRetentionUnderPinnedLocks(t *testing.T) {
	withSubscriptions(t, func(*Policy) {}, func(t *testing.T, p *fakePartition) {
		const skipped = 500
		p.send(skipped + 3)
		held := p.holdIn("a", pickFrom(skipped), 3, skipped, skipped+1, skipped+2)
		if p.machine.groups["a"].skippedCount() == 0 {
			t.Fatal("no skipped message is on a page")
		}
		p.trim()
		p.fail()
		p.send(1)
		p.wantHeld("a", held)
		a := p.service.Subscription("a")
		held[1].Verb, held[2].Verb = Release, Accept
		if _, err := p.service.Settle(t.Context(), "a", []Settlement{{Item: held[1]}, {Item: held[2]}}); err != nil {
			t.Fatal(err)
		}
		if err := a.Discard(t.Context(), held[:1]); err != nil {
			t.Fatal(err)
		}
		var seen []record.Offset
		_, end, err := a.Scan(t.Context(), 0, func(r *record.Record, _ int) bool {
			seen = append(seen, r.Offset)
			return true
		})
		if err != nil || !end || !slices.Equal(seen, []record.Offset{skipped + 3}) {
			t.Fatalf("scanned %v, %t, %v", seen, end, err)
		}
		last := p.holdIn("a", pickFrom(0), 10, skipped+3)
		p.wantDead(time.Minute)
		p.wantHeld("a", last)
		if c, err := p.service.Count(t.Context(), "a"); err != nil || c.Ready != 0 || c.Locked != 1 || c.Dead != 0 {
			t.Fatalf("counts %+v, %v", c, err)
		}
	})
}

func TestWaitingConsumerDoesNotReviveItsSubscription(t *testing.T) {
	withSubscriptions(t, func(*Policy) {}, func(t *testing.T, p *fakePartition) {
		term, _, err := p.service.Subscription("a").Adopt(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		failed := make(chan error)
		go func() {
			_, err := p.service.Await(t.Context(), TakeRequest{Group: "a", Max: 1, MaxBytes: 1, Lock: UntilSettled})
			failed <- err
		}()
		synctest.Wait()
		if err := p.service.Forget(t.Context(), Attempt{}, "a"); err != nil {
			t.Fatal(err)
		}
		p.send(1)
		if err := <-failed; api.CodeOf(err) != api.CodeUnknownGroup || term.Err() == nil || p.service.Begun("a") {
			t.Fatalf("error %v, term %v, begun %t", err, term.Err(), p.service.Begun("a"))
		}
	})
}

// failWith starts a new leader whose settings pass through a function.
func (p *fakePartition) failWith(edit func(name string, s Settings) Settings) {
	configure := p.configure
	p.configure = func(cfg *Config) {
		configure(cfg)
		settings := cfg.Settings
		cfg.Settings = func(name string) Settings { return edit(name, settings(name)) }
	}
	p.fail()
}

func TestPinnedLocksEndInGroupThatIsNoQueue(t *testing.T) {
	for _, fanOut := range []bool{false, true} {
		withSubscriptions(t, func(*Policy) {}, func(t *testing.T, p *fakePartition) {
			p.send(2)
			a, b := p.holdIn("a", pickFrom(0), 2, 0, 1), p.holdIn("b", pickFrom(0), 2, 0, 1)
			p.refuseDead(api.Errorf(api.CodeLeaderNotAvailable, "no leader"))
			if err := p.service.Subscription("a").Discard(t.Context(), a[:1]); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			p.failWith(func(name string, s Settings) Settings {
				if name == "a" {
					return Settings{Lock: time.Minute, FanOut: fanOut}
				}
				return s
			})
			p.wantDead(time.Minute)
			if c, err := p.service.Count(t.Context(), "a"); err != nil || c.Ready != 1 || c.Locked != 0 || c.Dead != 0 {
				t.Fatalf("counts %+v, %v", c, err)
			}
			p.wantHeld("b", b)
		})
	}
}

func TestAdoptedLocksOutlastTheSettings(t *testing.T) {
	withSubscriptions(t, func(*Policy) {}, func(t *testing.T, p *fakePartition) {
		var deleted atomic.Bool
		p.failWith(func(_ string, s Settings) Settings {
			if deleted.Load() {
				return Settings{}
			}
			return s
		})
		p.wantHeld("a", nil)
		p.send(2)
		held := p.holdIn("a", pickFrom(0), 2, 0, 1)
		deleted.Store(true)
		p.send(1)
		p.wantDead(time.Minute)
		p.wantHeld("a", held)

		p.fail()
		p.wantDead(time.Minute)
		p.wantHeld("a", nil)
	})
}

func TestIdleSubscriptionDoesNotFollowEachAppend(t *testing.T) {
	withSubscriptions(t, func(p *Policy) { p.TTL = time.Hour }, func(t *testing.T, p *fakePartition) {
		var lookups atomic.Int64 // each round reads the settings several times
		p.failWith(func(name string, s Settings) Settings {
			if name == "a" {
				lookups.Add(1)
			}
			return s
		})
		const appends = 500
		for range appends {
			p.send(1)
			p.wantDead(enforceEvery)
		}
		if n := lookups.Load(); n == 0 || n > appends/2 {
			t.Fatalf("%d lookups of the settings during %d appends", n, appends)
		}
	})
}

func TestForgetIfKeepsAnotherGroup(t *testing.T) {
	withSubscriptions(t, func(*Policy) {}, func(t *testing.T, p *fakePartition) {
		for _, meant := range []bool{false, true} {
			err := p.service.ForgetIf(t.Context(), Attempt{}, "a", func() (bool, error) { return meant, nil })
			if begun := p.service.Begun("a"); err != nil || begun == meant {
				t.Fatalf("condition %t, begun %t, error %v", meant, begun, err)
			}
		}
	})
}
