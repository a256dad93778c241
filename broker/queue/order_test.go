package queue

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/filter"
)

// ordered is what a queue with an order should be: a list of messages.
type ordered []struct {
	key     int // 0: none
	settled bool
	locked  bool
	count   int // of deliveries
	free    time.Time
}

// next are the messages that a worker should get, in this order.
func (o ordered) next(now time.Time, most int, fifo bool) (out []record.Offset) {
	busy := map[int]bool{}
	for _, m := range o {
		if !fifo && !m.settled && m.locked && m.free.After(now) {
			busy[m.key] = m.key != 0
		}
	}
	for i, m := range o {
		switch {
		case m.settled, busy[m.key]:
		case m.free.After(now):
			busy[m.key] = m.key != 0
		case len(out) < most:
			out = append(out, record.Offset(i))
		}
	}
	return out
}

// TestOrder does 5000 things in random order with messages that have keys and IDs. After each, a worker gets exactly
// the messages that it should, whoever leads.
func TestOrder(t *testing.T) { testOrder(t, false) }

// TestOrderOfFIFO does the same with a FIFO queue. Which key goes first is left to TestFIFO.
func TestOrderOfFIFO(t *testing.T) { testOrder(t, true) }

// keysAsIn chooses so many of the free messages, each time the first one with the key of the next message in got.
func (o ordered) keysAsIn(got, free []record.Offset, most int) (out []record.Offset) {
	for _, g := range got {
		same := func(f record.Offset) bool { return f == g || o[g].key != 0 && o[f].key == o[g].key }
		if i := slices.IndexFunc(free, same); i >= 0 {
			out = append(out, free[i])
			free = slices.Delete(free, i, i+1)
		}
	}
	out = append(out, free...)
	return out[:min(len(out), most)]
}

func testOrder(t *testing.T, fifo bool) {
	synctest.Test(t, func(t *testing.T) {
		const window = 5 * time.Minute
		rng := rand.New(rand.NewPCG(5, 0))
		p := newFake(t, Settings{Lock: time.Minute, Order: true, FIFO: fifo, Dedup: window})
		defer func() { p.service.LeaderStop() }()
		var o ordered
		var held []Item
		sent := map[int]time.Time{} // by ID, without duplicates
		duplicates := 0
		for step := range 5000 {
			now := time.Now()
			switch op := rng.IntN(100); {
			case op < 35:
				key, id := rng.IntN(6), rng.IntN(2000)
				var name []byte
				if key > 0 {
					name = fmt.Append(nil, key)
				}
				headers := []record.HeaderField{{Key: record.DedupHeader, Value: fmt.Append(nil, id)}}
				m := ordered{{key: key}}[0]
				if at, ok := sent[id]; ok && now.Sub(at) < window {
					m.settled = true
					duplicates++
				} else if sent[id] = now; rng.IntN(10) == 0 {
					m.free = now.Add(time.Duration(rng.IntN(20)) * time.Second)
					headers = append(headers, record.Due(m.free))
				}
				p.sendKeyed(1, name, headers...)
				o = append(o, m)
			case op < 60:
				most := 1 + rng.IntN(5)
				got, err := p.service.Take(t.Context(), TakeRequest{Max: most, MaxBytes: 1 << 20})
				if err != nil {
					t.Fatal(err)
				}
				var offsets []record.Offset
				for _, m := range got {
					offsets = append(offsets, m.Offset)
				}
				want := o.next(now, most, fifo)
				// Other keys may pass a message that keeps failing.
				if fifo || slices.ContainsFunc(want, func(i record.Offset) bool { return o[i].count >= failingFrom }) {
					want = o.keysAsIn(offsets, o.next(now, len(o), fifo), most)
				}
				if !slices.Equal(offsets, want) {
					t.Fatalf("step %d: received %v, not %v", step, offsets, want)
				}
				for _, m := range got {
					o[m.Offset].count++
					o[m.Offset].locked, o[m.Offset].free = true, now.Add(time.Minute)
					held = append(held, Item{Offset: m.Offset, Turn: m.Turn, Strict: true})
				}
			case op < 90 && len(held) > 0:
				i := rng.IntN(len(held))
				it := held[i]
				held = slices.Delete(held, i, i+1)
				if it.Verb = Accept; rng.IntN(4) == 0 {
					it.Verb = Release
				}
				outcomes, err := p.service.Settle(t.Context(), "", []Settlement{{Item: it}})
				if err != nil {
					t.Fatal(err)
				}
				if outcomes[0] == Done {
					o[it.Offset].locked, o[it.Offset].free, o[it.Offset].settled = false, now, it.Verb == Accept
				}
			case op < 98:
				time.Sleep(time.Duration(rng.IntN(10)) * time.Second)
			case op == 98:
				p.fail()
			}
		}
		if duplicates < 100 {
			t.Errorf("there were only %d duplicates", duplicates)
		}
	})
}

// TestIDsOfTheFuture: a producer whose clock is wrong makes nobody forget the IDs of others, old messages or new ones.
func TestIDsOfTheFuture(t *testing.T) {
	for name, wait := range map[string]time.Duration{"at once": 0, "a day later": 24 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newFake(t, Settings{Lock: time.Minute, Dedup: 5 * time.Minute})
				defer func() { p.service.LeaderStop() }()
				id := func(s string) record.HeaderField {
					return record.HeaderField{Key: record.DedupHeader, Value: []byte(s)}
				}
				now := time.Now()
				p.sendAt(now.UnixMilli(), 1, nil, id("a"))
				p.sendAt(now.Add(10_000*time.Hour).UnixMilli(), 1, nil, id("b"))
				p.sendAt(now.UnixMilli(), 2, nil, id("a"))
				time.Sleep(wait)
				var offsets []record.Offset
				for got := p.take(1); len(got) > 0; got = p.take(1) {
					offsets = append(offsets, got[0].Offset)
				}
				if !slices.Equal(offsets, []record.Offset{0, 1}) {
					t.Errorf("given out: %v", offsets)
				}
			})
		})
	}
}

// TestFilter: workers get what matches, in however many steps the log has to be looked through, and the rest is over.
func TestFilter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		only, err := filter.Parse("attributes:wanted")
		if err != nil {
			t.Fatal(err)
		}
		p := newFake(t, Settings{Lock: time.Minute, Filter: only})
		defer func() { p.service.LeaderStop() }()
		p.send(2*passAtOnce + 5)
		wanted := record.HeaderField{Key: "wanted"}
		p.sendWith(1, wanted)
		p.send(3)
		p.sendWith(1, wanted)
		p.send(3)
		if c, err := p.service.Count(t.Context(), ""); err != nil || c.Oldest != 2*passAtOnce+5 {
			t.Errorf("%+v, %v", c, err)
		}
		got := p.take(10)
		if len(got) != 2 || got[0].Offset != 2*passAtOnce+5 || got[1].Offset != got[0].Offset+4 {
			t.Fatalf("%+v", got)
		}
		if shown, err := p.service.Browse(t.Context(), "", 0, 10, 1<<20); err != nil || len(shown) != 2 {
			t.Errorf("%+v, %v", shown, err)
		}
		for _, m := range got {
			p.settle(m, Settlement{Item: Item{Verb: Accept}})
		}
		if c, err := p.service.Count(t.Context(), ""); err != nil || c != (Counts{Oldest: 2*passAtOnce + 13}) {
			t.Errorf("%+v, %v", c, err)
		}
	})
}

// TestStrangeTimes: producers say what time it is. A queue goes on, whatever they say.
func TestStrangeTimes(t *testing.T) {
	for ms, ready := range map[int64]int{math.MinInt64: 1, -1 << 40: 1, -1: 1, math.MaxInt64: 0} {
		synctest.Test(t, func(t *testing.T) {
			p := newFake(t, Settings{Lock: time.Minute, Order: true, Delay: time.Hour})
			defer func() { p.service.LeaderStop() }()
			p.sendAt(ms, 2, []byte("k"))
			if got := p.take(1); len(got) != ready {
				t.Errorf("time %d: %+v", ms, got)
			}
		})
	}
}

// TestOneOfKey: a worker that does several things at the same time gets one message of each key, whether somebody has
// had them before or not, and the next one when that is settled.
func TestOneOfKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Minute, Order: true})
		defer func() { p.service.LeaderStop() }()
		for i := range 9 {
			p.sendKeyed(1, fmt.Append(nil, "k", i%3))
		}
		take := func() []Message {
			got, err := p.service.Take(t.Context(), TakeRequest{Max: 10, MaxBytes: 1 << 10, OneOfKey: true})
			if err != nil {
				t.Fatal(err)
			}
			return got
		}
		for round := range 3 {
			for _, verb := range []Verb{Release, Accept} {
				got := take()
				if len(got) != 3 || int(got[0].Offset) != 3*round || int(got[2].Offset) != 3*round+2 || len(take()) > 0 {
					t.Fatalf("round %d: %d messages, %+v", round, len(got), got)
				}
				for _, m := range got {
					p.settle(m, Settlement{Item: Item{Verb: verb}})
				}
			}
		}
	})
}
