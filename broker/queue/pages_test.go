package queue

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// scheduled are messages of a test, by offset: when they are due.
type scheduled []time.Time

// send sends n messages that are due within a time.
func (s *scheduled) send(p *fakePartition, rng *rand.Rand, n int, within time.Duration) {
	for range n {
		due := time.Now().Add(time.Duration(rng.Int64N(within.Milliseconds())) * time.Millisecond)
		p.sendWith(1, record.Due(due))
		*s = append(*s, due)
	}
}

// takeAll has a worker take everything, and accept it, and returns the offsets.
func (p *fakePartition) takeAll(group string) (offsets []record.Offset) {
	p.t.Helper()
	for {
		got, err := p.service.Take(p.t.Context(), TakeRequest{Group: group, Max: 1000, MaxBytes: 1 << 20})
		if err != nil {
			p.t.Fatal(err)
		}
		if len(got) == 0 {
			slices.Sort(offsets)
			return offsets
		}
		list := make([]Settlement, len(got))
		for i, m := range got {
			offsets = append(offsets, m.Offset)
			list[i].Item = Item{Offset: m.Offset, Turn: m.Turn, Verb: Accept}
		}
		if _, err := p.service.Settle(p.t.Context(), group, list); err != nil {
			p.t.Fatal(err)
		}
	}
}

// TestScheduled: many more messages are scheduled than may be in memory, some of them for much later. Each is given out
// when it is due, once, whoever leads. What is kept of them stays small.
func TestScheduled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const most, rounds, each = 200, 300, 10
		rng := rand.New(rand.NewPCG(7, 0))
		p := newFake(t, Settings{Queue: true, Lock: time.Minute, OpenMax: most})
		defer func() { p.service.LeaderStop() }()
		var s scheduled
		taken := map[record.Offset]bool{}
		check := func(since time.Time) {
			t.Helper()
			var want []record.Offset
			for i, due := range s {
				if !taken[record.Offset(i)] && !due.After(time.Now()) {
					want = append(want, record.Offset(i))
				}
			}
			got := p.takeAll("")
			for _, o := range got {
				taken[o] = true
			}
			if !slices.Equal(got, want) {
				t.Fatalf("after %v, %d messages were given out, and %d are due", time.Since(since), len(got), len(want))
			}
		}
		began, pagesMost := time.Now(), 0
		for i := range rounds {
			s.send(p, rng, each-1, 5*time.Minute)
			s.send(p, rng, 1, 48*time.Hour)
			time.Sleep(time.Duration(rng.IntN(2000)) * time.Millisecond)
			check(began)
			p.service.cfg.Machine.view("", func(g *group, _ int64) {
				pagesMost = max(pagesMost, len(g.pages))
				if len(g.open) > most || len(g.pages) > 16+2*(g.paged()+most)/(most/10) {
					t.Fatalf("%d messages in memory, and %d on %d pages", len(g.open), g.paged(), len(g.pages))
				}
			})
			if i%25 == 0 {
				p.fail()
			}
		}
		if c, err := p.service.Count(t.Context(), ""); err != nil || c.Later+c.Ready != len(s)-len(taken) {
			t.Errorf("%+v, %v; %d messages are left", c, err, len(s)-len(taken))
		}
		for range 50 {
			time.Sleep(time.Hour)
			check(began)
		}
		if len(taken) != len(s) || pagesMost < 20 {
			t.Errorf("%d of %d messages were given out; there were %d pages", len(taken), len(s), pagesMost)
		}
	})
}

// TestAllDueAtOnce: workers get everything, although only a part of it fits into memory at a time.
func TestAllDueAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Queue: true, Lock: time.Minute, OpenMax: 100})
		defer func() { p.service.LeaderStop() }()
		p.sendWith(2000, record.Due(time.Now().Add(time.Hour)))
		time.Sleep(time.Minute)
		if c, err := p.service.Count(t.Context(), ""); err != nil || c != (Counts{Later: 2000}) {
			t.Errorf("%+v, %v", c, err)
		}
		shown, err := p.service.Browse(t.Context(), "", 500, 100, 1<<20)
		if err != nil || len(shown) != 100 || shown[0].Offset != 500 || shown[99].Offset != 599 {
			t.Errorf("%d messages are shown, %v", len(shown), err)
		}
		time.Sleep(time.Hour)
		if n, _, err := p.service.Ready(""); err != nil || n < 50 {
			t.Errorf("%d messages are ready, %v", n, err)
		}
		if got := p.takeAll(""); len(got) != 2000 || got[1999] != 1999 {
			t.Errorf("%d messages", len(got))
		}
	})
}

// TestSavedPages: a subscription that comes back to a saved position gets the same messages again, also those that wait
// in the log, of which some had come back before.
func TestSavedPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Minute, OpenMax: 100})
		defer func() { p.service.LeaderStop() }()
		if err := p.service.Seek(t.Context(), Attempt{}, "g", 0, true); err != nil {
			t.Fatal(err)
		}
		var s scheduled
		s.send(p, rand.New(rand.NewPCG(8, 0)), 1000, time.Hour)
		p.takeAll("g")
		if err := p.service.Like(t.Context(), Attempt{}, savedGroup, "g"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Minute)
		first := p.takeAll("g")
		if err := p.service.Like(t.Context(), Attempt{}, "g", savedGroup); err != nil {
			t.Fatal(err)
		}
		if again := p.takeAll("g"); len(first) < 400 || !slices.Equal(first, again) {
			t.Errorf("%d messages, and then %d", len(first), len(again))
		}
		time.Sleep(time.Hour)
		if rest := p.takeAll("g"); len(first)+len(rest) != 1000 {
			t.Errorf("%d messages, and then the other %d", len(first), len(rest))
		}
	})
}

// TestTrimmedPages: retention or an operator has removed the beginning of the log, and a page with it.
func TestTrimmedPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Minute, OpenMax: 100})
		defer func() { p.service.LeaderStop() }()
		p.sendWith(1000, record.Due(time.Now().Add(time.Hour)))
		p.takeAll("")
		p.trim()
		p.sendWith(1, record.Due(time.Now().Add(time.Hour)))
		time.Sleep(2 * time.Hour)
		if got := p.takeAll(""); !slices.Equal(got, []record.Offset{1000}) {
			t.Errorf("%d messages", len(got))
		}
		if c, err := p.service.Count(t.Context(), ""); err != nil || c != (Counts{Oldest: 1001}) {
			t.Errorf("%+v, %v", c, err)
		}
	})
}
