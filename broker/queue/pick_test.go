package queue

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// byOffset is a Picker that counts the records that it is shown.
type byOffset struct {
	accepts func(record.Offset) bool
	read    int
}

func (*byOffset) Reset() {}

func (p *byOffset) Pick(r *record.Record) (bool, any) {
	p.read++
	return p.accepts(r.Offset), r.Offset
}

func (p *byOffset) Wants(label any) bool { return label == nil || p.accepts(label.(record.Offset)) }

func pickFrom(first record.Offset) *byOffset {
	return &byOffset{accepts: func(o record.Offset) bool { return o >= first }}
}

func (p *fakePartition) pick(by Picker, most int, want ...record.Offset) []Message {
	p.t.Helper()
	got, err := p.service.Select(p.t.Context(), holding(most), by, false)
	if err != nil || !slices.EqualFunc(got, want, func(m Message, o record.Offset) bool { return m.Offset == o }) {
		p.t.Fatalf("got %+v, %v; want offsets %v", got, err, want)
	}
	return got
}

func TestSelectAndScanAgreeWithAList(t *testing.T) {
	for seed := range uint64(10) {
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			levels := 1 + 2*int(seed%2)
			withPolicy(t, func(p *Policy) { p.Priorities = levels > 1 }, func(t *testing.T, p *fakePartition) {
				rng := rand.New(rand.NewPCG(seed, 0))
				var ready []record.Offset
				var priorities []int
				for range 60 {
					for range rng.IntN(4) {
						ready, priorities = append(ready, record.Offset(len(priorities))), append(priorities, rng.IntN(levels))
						p.sendWith(1, numberHeader(record.PriorityHeader, int64(priorities[len(priorities)-1])))
					}
					every, most := record.Offset(1+rng.IntN(4)), 1+rng.IntN(3)
					by := &byOffset{accepts: func(o record.Offset) bool { return o%every == 0 }}
					want := slices.DeleteFunc(slices.Clone(ready), func(o record.Offset) bool { return !by.accepts(o) })
					slices.SortStableFunc(want, func(a, b record.Offset) int { return priorities[b] - priorities[a] })
					for _, m := range p.pick(by, most, want[:min(most, len(want))]...) {
						if rng.IntN(3) == 0 {
							p.requeue(m)
							continue
						}
						p.settle(m, Settlement{Item: Item{Verb: Accept}})
						ready = slices.DeleteFunc(ready, func(o record.Offset) bool { return o == m.Offset })
					}
					if rng.IntN(10) == 0 {
						p.fail()
					}
					if got := p.scanInPages(3); !slices.Equal(got, ready) {
						t.Fatalf("scanned %v, want %v", got, ready)
					}
				}
			})
		})
	}
}

func (p *fakePartition) scanInPages(size int) (got []record.Offset) {
	for next, end := record.Offset(0), false; !end; {
		var err error
		if next, end, err = p.service.Scan(p.t.Context(), next, func(r *record.Record, _ int) bool {
			got = append(got, r.Offset)
			return len(got)%size > 0
		}); err != nil {
			p.t.Fatal(err)
		}
	}
	return got
}

func TestSelectReadsABacklogOnce(t *testing.T) {
	for _, priorities := range []bool{false, true} {
		withPolicy(t, func(p *Policy) { p.Priorities = priorities }, func(t *testing.T, p *fakePartition) {
			const backlog = 2*giveAtOnce + 5
			p.send(backlog + 2)
			by := pickFrom(backlog)
			p.pick(by, 1, backlog)
			if p.pick(by, 5, backlog+1); by.read != backlog+2 {
				t.Errorf("%d records were read", by.read)
			}
			p.fail()
			p.pick(pickFrom(backlog-1), 5, backlog-1)
			p.hold(2, 0, 1)
		})
	}
}

func TestSelectStopsAtTheOpenLimitAtLevel9(t *testing.T) {
	for _, priorities := range []bool{false, true} {
		settings := Settings{Queue: true, Lock: time.Minute, OpenMax: 100, Priorities: priorities}
		withQueue(t, settings, func(_ *testing.T, p *fakePartition) {
			p.send(101)
			p.pick(pickFrom(100), 1)
			p.settle(p.hold(1, 0)[0], Settlement{Item: Item{Verb: Accept}})
			p.pick(pickFrom(100), 1, 100)
		})
	}
}

func TestSelectKeepsTheOrderOfAKey(t *testing.T) {
	for _, fifo := range []bool{false, true} {
		withQueue(t, Settings{Queue: true, Lock: time.Minute, Order: true, FIFO: fifo}, func(_ *testing.T, p *fakePartition) {
			p.sendKeyed(2, []byte("a"))
			p.sendKeyed(1, []byte("b"))
			p.pick(pickFrom(1), 5, 2)
			p.pick(pickFrom(1), 5)
			p.hold(5, 0, 1)
		})
	}
}
