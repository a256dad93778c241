package queue

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// model is what a queue should be: a list of messages, each of which knows everything about itself.
type model []modelled

type modelled struct {
	turn     uint16
	count    uint32
	locked   bool
	free     time.Time
	expires  time.Time // zero: never
	priority int
	settled  bool
	unseen   bool // it has expired before anybody had it
}

func (m model) ready(now time.Time) (out []record.Offset) {
	for i := range m {
		if !m[i].settled && !m[i].free.After(now) {
			out = append(out, record.Offset(i))
		}
	}
	return out
}

// expire ends messages that nobody has and that have expired, and returns them.
func (m model) expire(now time.Time) (gone []record.Offset) {
	for i := range m {
		x := &m[i]
		if !x.settled && !x.expires.IsZero() && !x.expires.After(now) && !(x.locked && x.free.After(now)) {
			x.settled, x.unseen = true, x.turn == 0
			gone = append(gone, record.Offset(i))
		}
	}
	return gone
}

// TestModel does thousands of things in random order, and compares with the model after each of them. Leaders change
// now and then; nothing is lost or given out twice because of that.
func TestModel(t *testing.T) {
	for name, settings := range map[string]Settings{
		"plain": {}, "priorities": {Priorities: true}, "dead letters": {Priorities: true, DeadLetter: "dead"},
	} {
		t.Run(name, func(t *testing.T) {
			settings.Queue, settings.Lock, settings.Backoff, settings.BackoffMax = true, time.Minute, time.Second, 10*time.Second
			synctest.Test(t, func(t *testing.T) { testModel(t, settings) })
		})
	}
}

func testModel(t *testing.T, settings Settings) {
	rng := rand.New(rand.NewPCG(14, 0))
	p := newFake(t, settings)
	defer func() { p.service.LeaderStop() }()
	var m model
	var tokens []Item           // all deliveries so far
	var expired []record.Offset // messages
	steps := 5000
	if settings.Priorities {
		steps = 1500 // there are many more messages at a time
	}
	if testing.Short() {
		steps /= 2
	}
	for step := range steps {
		now := time.Now()
		switch op := rng.IntN(100); {
		case op < 15:
			var headers []record.HeaderField
			x, n := modelled{}, 1+rng.IntN(20)
			if settings.Priorities {
				if x.priority = rng.IntN(6); x.priority != record.PriorityDefault {
					headers = append(headers, record.Priority(x.priority))
				}
			}
			if rng.IntN(3) == 0 {
				x.free = now.Add(time.Duration(1+rng.IntN(20_000)) * time.Millisecond)
				headers = append(headers, record.Due(x.free))
			}
			if rng.IntN(5) == 0 {
				x.expires = now.Add(time.Duration(1+rng.IntN(60_000)) * time.Millisecond)
				headers = append(headers, record.Expires(x.expires))
			}
			p.sendWith(n, headers...)
			for range n {
				m = append(m, x)
			}
		case op < 45:
			tokens = append(tokens, m.take(t, p, now, 1+rng.IntN(10), time.Duration(rng.IntN(30_000))*time.Millisecond)...)
		case op < 85 && len(tokens) > 0:
			it := tokens[max(0, len(tokens)-1-rng.IntN(40))]
			it.Verb, it.Ms, it.Strict = Verb(1+rng.IntN(4)), int64(1+rng.IntN(20_000)), rng.IntN(3) == 0
			outcomes, err := p.service.Settle(t.Context(), "", []Settlement{{Item: it}})
			if err != nil || outcomes[0] != m.settle(it, now) {
				t.Fatalf("step %d: %+v: %v, %v", step, it, outcomes, err)
			}
		case op < 98:
			time.Sleep(time.Duration(rng.IntN(5000)) * time.Millisecond)
		case op == 98:
			p.fail()
		case rng.IntN(20) == 0 && settings.DeadLetter == "":
			if err := p.service.Purge(t.Context(), Attempt{}, ""); err != nil {
				t.Fatal(err)
			}
			for i := range m {
				m[i].settled = true
			}
		}
		for {
			gone := m.expire(time.Now())
			expired = append(expired, gone...)
			c, err := p.service.Count(t.Context(), "")
			if err != nil {
				t.Fatal(err)
			}
			if len(gone) == 0 && c.Dead == 0 {
				break
			}
			time.Sleep(2 * tendEvery) // the leader finds them by itself
		}
		m.compare(t, p, step)
	}
	if len(tokens) < steps/5 || len(expired) < 100 {
		t.Errorf("only %d messages were given out, and %d have expired", len(tokens), len(expired))
	}
	// What has expired behind others becomes a dead letter when these are gone.
	for time.Sleep(time.Hour); ; time.Sleep(2 * tendEvery) {
		expired = append(expired, m.expire(time.Now())...)
		rest := p.take(100)
		if len(rest) == 0 {
			break
		}
		for _, x := range rest {
			p.settle(x, Settlement{Item: Item{Verb: Accept}})
			m[x.Offset].settled = true
		}
	}
	time.Sleep(2 * tendEvery)
	var dead []record.Offset
	for _, d := range p.dead() {
		if dead = append(dead, d.Record.Offset); d.Reason != ReasonExpired {
			t.Errorf("message %d is dead: %s", d.Record.Offset, d.Reason)
		}
	}
	slices.Sort(dead)
	slices.Sort(expired)
	if settings.DeadLetter != "" && !slices.Equal(dead, expired) {
		t.Errorf("%d messages have expired, and %d are dead letters", len(expired), len(dead))
	}
}

func (m model) take(t *testing.T, p *fakePartition, now time.Time, most int, lock time.Duration) (tokens []Item) {
	t.Helper()
	ready := m.ready(now)
	got, err := p.service.Take(t.Context(), TakeRequest{Max: most, MaxBytes: 1 << 20, Lock: lock})
	if err != nil || len(got) != min(most, len(ready)) {
		t.Fatalf("%d messages, %v; %d were asked for, and %d are there", len(got), err, most, len(ready))
	}
	if lock == 0 {
		lock = p.settings.Lock
	}
	slices.SortStableFunc(ready, func(a, b record.Offset) int { return m[b].priority - m[a].priority })
	for _, g := range got {
		if !slices.Contains(ready, g.Offset) {
			t.Fatalf("message %d was given out: %+v", g.Offset, m[g.Offset])
		}
		x := &m[g.Offset]
		if least := m[ready[len(got)-1]].priority; x.priority < least {
			t.Fatalf("message %d with priority %d was given out, while there are others with %d", g.Offset, x.priority, least)
		}
		x.turn, x.count, x.locked, x.free = x.turn+1, x.count+1, true, now.Add(lock)
		if g.Turn != x.turn || g.Count != x.count || g.Until != x.free.UnixMilli() {
			t.Fatalf("message %d: %+v, not %+v", g.Offset, g.Given, x)
		}
		tokens = append(tokens, Item{Offset: g.Offset, Turn: g.Turn})
	}
	return tokens
}

func (m model) settle(it Item, now time.Time) Outcome {
	x := &m[it.Offset]
	switch {
	case x.settled:
		return Over
	case x.turn != it.Turn || it.Strict && (!x.locked || !x.free.After(now)):
		return Lost
	case it.Verb == Accept:
		x.settled = true
	case it.Verb == Extend:
		x.locked, x.free = true, now.Add(time.Duration(it.Ms)*time.Millisecond)
	case x.locked:
		x.locked, x.free = false, now.Add(time.Duration(it.Ms)*time.Millisecond)
		if it.Verb == Return {
			x.count--
		}
	}
	return Done
}

func (m model) compare(t *testing.T, p *fakePartition, step int) {
	t.Helper()
	got, err := p.service.Count(t.Context(), "")
	now, want, unseen := time.Now(), Counts{Oldest: record.Offset(len(m))}, 0
	for i := range m {
		x := &m[i]
		if x.settled {
			if x.unseen {
				unseen++
			}
			continue
		}
		want.Oldest = min(want.Oldest, record.Offset(i))
		switch {
		case !x.free.After(now):
			want.Ready++
		case x.locked:
			want.Locked++
		case x.turn == 0:
			want.Later++
		default:
			want.Waiting++
		}
	}
	// Messages that are not due count as ready while there are others in front of them that are.
	if early := want.Later - got.Later; want.Ready > 0 && early > 0 {
		want.Ready, want.Later = want.Ready+early, got.Later
	}
	// So do those that have expired.
	if expired := got.Ready - want.Ready; want.Ready > 0 && expired > 0 && expired <= unseen {
		want.Ready = got.Ready
	}
	if err != nil || got != want {
		t.Fatalf("step %d: %+v, %v; it should be %+v", step, got, err, want)
	}
}
