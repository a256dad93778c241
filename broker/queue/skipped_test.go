package queue

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

func withSkippedPages(t *testing.T, openMax int, set func(*Policy), test func(*testing.T, *fakePartition)) {
	settings := Settings{Queue: true, OpenMax: openMax, SkippedPages: true, TTLHistory: true}
	withQueue(t, settings, func(t *testing.T, p *fakePartition) {
		p.setPolicy(set)
		test(t, p)
	})
}

func TestSelectLooksBeyondTheOpenLimit(t *testing.T) {
	withSkippedPages(t, 0, func(p *Policy) { p.Priorities = true }, func(t *testing.T, p *fakePartition) {
		const backlog = 2 * openMax
		for range backlog / 1000 {
			p.send(1000)
		}
		p.send(2)
		by := pickFrom(backlog)
		p.pick(by, 1, backlog)
		p.pick(by, 5, backlog+1)
		if open := len(p.machine.groups[""].open); by.read != backlog+2 || open > openMax/3 {
			t.Errorf("%d records were read, and %d messages are in memory", by.read, open)
		}
		p.fail()
		before := p.proposed.Load()
		p.pick(pickFrom(backlog), 1)
		if p.proposed.Load() != before {
			t.Error("a search without a match has written to the log")
		}
		p.pick(pickFrom(backlog/2), 1, backlog/2)
		if n := len(p.scanInPages(backlog)); n != backlog+2 {
			t.Errorf("scanned %d messages", n)
		}
	})
}

func TestSkippedMessagesExpireAndCount(t *testing.T) {
	for name, test := range map[string]struct {
		set  func(*Policy)
		dead int
	}{
		"ttl":    {func(p *Policy) { p.TTL = time.Minute }, 510},
		"length": {func(p *Policy) { p.MaxLength = 501 }, 9},
		"bytes":  {func(p *Policy) { p.MaxBytes = 10 + 90*2 + 401*3 }, 19},
	} {
		withSkippedPages(t, 100, test.set, func(t *testing.T, p *fakePartition) {
			p.send(501)
			p.pick(pickFrom(500), 1, 500)
			p.fail()
			p.send(10)
			time.Sleep(2 * time.Minute)
			if n := len(p.dead()); n != test.dead {
				t.Errorf("%s: %d dead letters, want %d", name, n, test.dead)
			}
		})
	}
}

func TestSelectLooksPastMessagesThatWereDelayed(t *testing.T) {
	withSkippedPages(t, 100, func(*Policy) {}, func(_ *testing.T, p *fakePartition) {
		p.sendWith(500, numberHeader(record.DueHeader, time.Now().Add(time.Minute).UnixMilli()))
		p.pick(pickFrom(499), 1)
		time.Sleep(2 * time.Minute)
		p.pick(pickFrom(499), 1, 499)
	})
}

// TestSkippedPagesAgreeWithAList mixes selectors, plain receives, and either failovers or moves to the back.
func TestSkippedPagesAgreeWithAList(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			set := func(p *Policy) { p.Priorities, p.NackToBack = seed&1 > 0, seed&2 > 0 }
			withSkippedPages(t, 400, set, func(t *testing.T, p *fakePartition) {
				m := listModel{p: p, rng: rand.New(rand.NewPCG(seed, 0))}
				for range 60 {
					m.send()
					m.receive([]record.Offset{1, 2, 7, 101, 307}[m.rng.IntN(5)])
					m.check()
				}
				if p.machine.groups[""].skippedCount() == 0 {
					t.Error("no message is on a page")
				}
				for len(m.ready) > 0 {
					m.receive(1)
				}
				m.check()
			})
		})
	}
}

type listModel struct {
	p          *fakePartition
	rng        *rand.Rand
	priorities []int // by offset
	ready      []record.Offset
}

func (m *listModel) send() {
	n, priority := 1+m.rng.IntN(60), 0
	if m.p.policy.Load().Priorities {
		priority = m.rng.IntN(3)
	}
	m.p.sendWith(n, numberHeader(record.PriorityHeader, int64(priority)))
	for range n {
		m.ready = append(m.ready, record.Offset(len(m.priorities)))
		m.priorities = append(m.priorities, priority)
	}
}

// receive settles the first messages whose offsets are multiples of a number.
func (m *listModel) receive(every record.Offset) {
	p, req := m.p, holding(1+m.rng.IntN(20))
	slices.SortStableFunc(m.ready, func(a, b record.Offset) int { return m.priorities[b] - m.priorities[a] })
	want := slices.DeleteFunc(slices.Clone(m.ready), func(o record.Offset) bool { return o%every > 0 })
	var by Picker
	if every > 1 {
		by = &byOffset{accepts: func(o record.Offset) bool { return o%every == 0 }}
	}
	got, err := p.service.Select(p.t.Context(), req, by, false)
	if err != nil || len(got) > len(want) || len(got) == 0 && len(want) > 0 {
		p.t.Fatalf("got %d messages, %v; %d match", len(got), err, len(want))
	}
	for i, one := range got {
		if one.Offset != want[i] {
			p.t.Fatalf("message %d has offset %d, want %v", i, one.Offset, want[:len(got)])
		}
		at := slices.Index(m.ready, one.Offset)
		if m.rng.IntN(10) > 0 {
			p.settle(one, Settlement{Item: Item{Verb: Accept}})
			m.ready = slices.Delete(m.ready, at, at+1)
			continue
		}
		p.nack(one)
		if p.policy.Load().NackToBack {
			m.ready = append(slices.Delete(m.ready, at, at+1), one.Offset)
		}
	}
}

func (m *listModel) check() {
	p := m.p
	synctest.Wait()
	if !p.policy.Load().NackToBack && m.rng.IntN(10) == 0 {
		p.fail()
	}
	want := slices.Sorted(slices.Values(m.ready))
	if got := p.scanInPages(500); !slices.Equal(got, want) {
		p.t.Fatalf("scanned %d messages, want %d", len(got), len(want))
	}
	c, err := p.service.Count(p.t.Context(), "")
	if err != nil || c.Ready != len(want) || len(want) > 0 && c.Oldest > want[0] {
		p.t.Fatalf("%+v, %v; want %d ready", c, err, len(want))
	}
}
