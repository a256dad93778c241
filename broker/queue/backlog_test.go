package queue

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// TestSlowKeys: many more messages wait behind slow ones than may be open. All other keys go on, and each key keeps its
// order, whoever leads. A list for each key is the model.
func TestSlowKeys(t *testing.T) {
	for name, fifo := range map[string]bool{"order": false, "fifo": true} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { testSlowKeys(t, fifo) }) })
	}
}

func testSlowKeys(t *testing.T, fifo bool) {
	const most, keys, rounds = 400, 5, 1500
	rng := rand.New(rand.NewPCG(20, 0))
	p := newFake(t, Settings{Queue: true, Order: true, FIFO: fifo, Lock: time.Hour, OpenMax: most})
	defer func() { p.service.LeaderStop() }()
	var waiting [keys][]record.Offset
	var held [keys][]Message
	left, leftMost := 0, 0
	for round := 0; round < rounds || left > 0; round++ {
		if k, n := rng.IntN(keys), 1+rng.IntN(10); round < rounds {
			for i := range n {
				waiting[k] = append(waiting[k], p.Offsets().Stable+record.Offset(i))
			}
			p.sendKeyed(n, []byte{byte(k)})
			left += n
		}
		for got := p.take(7); len(got) > 0; got = p.take(7) {
			for _, m := range got {
				k := m.Key[0]
				if held[k] = append(held[k], m); m.Offset != waiting[k][len(held[k])-1] {
					t.Fatalf("round %d: key %d: got message %d, want %d", round, k, m.Offset, waiting[k][len(held[k])-1])
				}
			}
		}
		for k := range keys {
			if len(held[k]) == 0 && len(waiting[k]) > 0 {
				t.Fatalf("round %d: nobody has key %d, and nobody gets its %d messages", round, k, len(waiting[k]))
			}
			if slow := k < 2 && round < rounds && round%500 < 450; slow {
				continue
			}
			verb := Release
			if rng.IntN(10) > 0 {
				verb, waiting[k], left = Accept, waiting[k][len(held[k]):], left-len(held[k])
			}
			for _, m := range held[k] {
				p.settle(m, Settlement{Item: Item{Verb: verb}})
			}
			held[k] = nil
		}
		if leftMost = max(leftMost, left); round%100 == 0 {
			p.fail()
			if c, err := p.service.Count(t.Context(), ""); err != nil || c.Ready+c.Locked != left {
				t.Fatalf("round %d: %+v, %v; %d messages are left", round, c, err, left)
			}
		}
	}
	if leftMost < 4*most {
		t.Errorf("only %d messages have waited", leftMost)
	}
}

// TestBacklogEnds: messages on the pages of a key end in all the ways in which others do.
func TestBacklogEnds(t *testing.T) {
	const sent = 1000
	for name, c := range map[string]struct {
		do          func(*fakePartition)
		taken, dead int
	}{
		"expired":  {do: func(*fakePartition) { time.Sleep(time.Hour - time.Minute) }, dead: sent},
		"purged":   {do: func(p *fakePartition) { _ = p.service.Purge(p.t.Context(), Attempt{}, "") }},
		"trimmed":  {do: (*fakePartition).trim},
		"no order": {do: func(p *fakePartition) { p.service.LeaderStop(); p.settings.Order = false; p.fail() }, taken: sent},
		"saved and brought back": {do: func(p *fakePartition) {
			_ = p.service.Like(p.t.Context(), Attempt{}, savedGroup, "")
			_ = p.service.Purge(p.t.Context(), Attempt{}, "")
			_ = p.service.Like(p.t.Context(), Attempt{}, "", savedGroup)
		}, taken: sent},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newFake(t, Settings{Queue: true, Order: true, Lock: time.Minute, OpenMax: 100, Expire: time.Hour,
				DeadLetter: "dead"})
			defer func() { p.service.LeaderStop() }()
			p.sendKeyed(sent, []byte("slow"))
			p.take(1)
			p.take(1)
			p.machine.view("", func(g *group, _ int64) {
				if g.paged() < sent-100 {
					t.Errorf("%s: %d messages are on pages", name, g.paged())
				}
			})
			c.do(p)
			time.Sleep(time.Minute + 3*tendEvery)
			taken := p.takeAll("")
			counts, err := p.service.Count(t.Context(), "")
			if len(taken) != c.taken || len(p.dead()) != c.dead || err != nil || counts != (Counts{Oldest: sent}) {
				t.Errorf("%s: %d were given out, %d are dead; %+v, %v", name, len(taken), len(p.dead()), counts, err)
			}
		})
	}
}
