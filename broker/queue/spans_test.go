package queue

import (
	"bytes"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// twins are two machines that get the same events. packed gets them as runs. single never has spans, because its Takes
// list facts, although these may all be empty.
type twins struct {
	t              *testing.T
	random         *rand.Rand
	packed, single *Machine
	now            time.Time
	index          raftlog.Index
	deliveries     []Item
	prepared       []Transaction
	accepted       int // messages that have ended in a span
}

// TestSpansChangeNothing compares a machine that packs messages with one that does not, after each random event.
func TestSpansChangeNothing(t *testing.T) {
	accepted := 0
	for seed := range uint64(12) {
		synctest.Test(t, func(t *testing.T) {
			w := &twins{t: t, random: rand.New(rand.NewPCG(seed, 60)), packed: NewMachine(nil), single: NewMachine(nil),
				now: time.Now()}
			w.packed.account = NewMemoryPool(1<<30, hclog.NewNullLogger()).Open("jobs")
			for step := range 300 {
				w.step()
				if difference := w.difference(); difference != "" {
					t.Fatalf("seed %d, step %d: %s", seed, step, difference)
				}
				if t.Failed() {
					t.Fatalf("seed %d, step %d", seed, step)
				}
			}
			accepted += w.accepted
		})
	}
	if accepted < 5000 {
		t.Errorf("only %d messages have ended in spans", accepted)
	}
}

func (w *twins) chance(percent int) bool { return w.random.IntN(100) < percent }

func (w *twins) step() {
	w.now = w.now.Add(time.Duration(w.random.IntN(300)) * time.Millisecond)
	switch op := w.random.IntN(100); {
	case op < 30:
		w.take()
	case op < 75:
		w.settle()
	case op < 83:
		w.transact()
	case op < 92:
		w.read()
	default:
		w.rare()
	}
}

func (w *twins) apply(ev Event) Result {
	w.index++
	got := w.packed.Apply(encoded(withRuns(ev)), w.now, w.index)
	if take, ok := ev.(*Take); ok && take.Facts == nil {
		take.Facts = make([]facts, len(take.Give))
	}
	want := w.single.Apply(encoded(ev), w.now, w.index)
	if !reflect.DeepEqual(got, want) {
		w.t.Errorf("%+v has the result %+v, want %+v", ev, got, want)
	}
	return want.([]Result)[0]
}

func withRuns(ev Event) Event {
	switch e := ev.(type) {
	case *Take:
		e = new(*e)
		e.runs = true
		return e
	case *Settle:
		return &Settle{Group: e.Group, Items: e.Items, runs: true}
	}
	return ev
}

// recent returns one of the last deliveries.
func (w *twins) recent() Item {
	if len(w.deliveries) == 0 {
		return Item{Turn: 1}
	}
	return w.deliveries[max(len(w.deliveries)-1-w.random.IntN(250), 0)]
}

func (w *twins) lock() int64 {
	locks := []int64{1, 500, 500, 5000, 5000, 60_000, 60_000, pinHeld, pinHeld, pinHeld, pinRejected, math.MaxInt64}
	return locks[w.random.IntN(len(locks))]
}

func (w *twins) take() {
	next, lock := w.single.position("").next, w.lock()
	ev := &Take{Next: next, UpTo: next + record.Offset(w.random.IntN(150)), Rule: KeyRule(w.random.IntN(3))}
	for w.chance(40) {
		ev.Give = append(ev.Give, Give{Offset: w.recent().Offset, LockMs: w.lock()})
	}
	gaps := []int{0, 0, 0, 20, 90}[w.random.IntN(5)]
	for o := ev.Next; o < ev.UpTo; o++ {
		if !w.chance(gaps) {
			ev.Give = append(ev.Give, Give{Offset: o, LockMs: lock})
		}
	}
	w.vary(ev)
	given := w.apply(ev).Given
	var messages [2][]Message
	for i, g := range given {
		if g.Turn > 0 {
			w.deliveries = append(w.deliveries, Item{Offset: ev.Give[i].Offset, Turn: g.Turn})
			to := min(w.random.IntN(20), 1)
			messages[to] = append(messages[to], Message{Record: record.Record{Offset: ev.Give[i].Offset}, Given: g})
		}
	}
	for _, m := range []*Machine{w.packed, w.single} {
		m.gave("", messages[1], "most")
		m.gave("", messages[0], "few")
	}
}

// vary may give a Take something that spans cannot hold.
func (w *twins) vary(ev *Take) {
	switch w.random.IntN(20) {
	case 0:
		for range ev.Give {
			ev.Facts = append(ev.Facts, facts{key: key(w.random.IntN(4)), expires: w.random.Int64N(2) * w.now.UnixMilli()})
		}
	case 1:
		ev.Later = []Later{{Offset: ev.Next + 3, Due: w.now.UnixMilli() + 700}}
	case 2:
		ev.Gone = []record.Offset{w.recent().Offset}
	case 3:
		ev.Give = append(ev.Give, Give{Offset: ev.Next + record.Offset(w.random.IntN(160)), LockMs: w.lock()})
	case 4:
		ev.Give = append(ev.Give, Give{Offset: w.recent().Offset, LockMs: w.lock()})
	case 5:
		ev.UpTo = max(ev.UpTo-2, 0)
	case 6:
		ev.Next++
	case 7:
		ev.Dead = true
	case 8:
		ev.Lanes = []Lane{{Priority: 4, From: ev.Next, Left: 1}}
		ev.UpTo++
	}
}

func (w *twins) settle() {
	ev := &Settle{}
	for range w.random.IntN(120) {
		it := w.recent()
		it.Verb, it.Strict = Accept, w.chance(30)
		if w.chance(15) {
			it.Verb, it.Ms = Verb(1+w.random.IntN(int(Lapse))), w.lock()
		}
		if w.chance(3) {
			it.Turn = nextTurn(it.Turn)
		}
		ev.Items = append(ev.Items, it)
	}
	before := w.counts()
	w.apply(ev)
	after := w.counts()
	w.accepted += min(before[0]-after[0], before[1]-after[1])
}

// counts returns the numbers of open messages and of those in spans.
func (w *twins) counts() [2]int {
	g, _ := w.packed.groupAndTime("")
	return [2]int{g.openCount(), g.packed}
}

func (w *twins) transact() {
	if len(w.prepared) > 0 && w.chance(50) {
		w.apply(&Resolve{w.prepared[0], w.chance(50)})
		w.prepared = w.prepared[1:]
		return
	}
	txn := Transaction{Producer: w.random.Int64N(4), Number: uint64(w.index + 1)}
	if w.apply(&Prepare{txn, []Item{w.recent()}}).Outcomes[0] == Done && txn.Producer != 0 {
		w.prepared = append(w.prepared, txn)
	}
}

// read compares what the dispatcher sees.
func (w *twins) read() {
	type seen struct {
		free          []record.Offset
		soonest       int64
		open          int
		one           Given
		known, locked bool
	}
	offset := w.recent().Offset
	look := func(m *Machine) (s seen) {
		m.viewFree("", func(g *group, now int64) {
			s.open = g.openCount()
			s.soonest = g.free(now, func(m *message) bool {
				s.free = append(s.free, m.offset)
				return true
			})
			if one := g.peek(offset); one != nil {
				s.one, s.known, s.locked = one.given(), true, one.locked
			}
		})
		slices.Sort(s.free)
		return s
	}
	if got, want := look(w.packed), look(w.single); !reflect.DeepEqual(got, want) {
		w.t.Errorf("a reader sees %+v, want %+v", got, want)
	}
}

func (w *twins) rare() {
	switch w.random.IntN(8) {
	case 0, 1:
		w.apply(&Purge{UpTo: w.recent().Offset})
	case 2:
		w.apply(&Seek{To: w.recent().Offset, Anew: w.chance(50)})
	case 3:
		w.apply(&Copy{Group: "copy"})
	case 4:
		w.apply(&advance{after: w.single.floor.advances})
	case 5:
		from := w.now
		w.now = w.now.Add(-time.Second)
		w.packed.Rewind(from, w.now)
		w.single.Rewind(from, w.now)
	case 6:
		g, _ := w.single.groupAndTime("")
		w.apply(&importGroup{was: summarize(g).digest(nil), next: g.next, turn: g.turn})
	case 7:
		w.packed.view("", func(g *group, _ int64) {
			if len(g.open) != g.openCount() {
				w.t.Errorf("view shows %d of %d messages", len(g.open), g.openCount())
			}
		})
	}
}

// difference names the first thing that differs between the machines.
func (w *twins) difference() string {
	got, _ := w.packed.Checkpoint()
	want, _ := w.single.Checkpoint()
	g, _ := w.packed.groupAndTime("")
	single, _ := w.single.groupAndTime("")
	var bytesUsed int64
	for _, each := range w.packed.groups {
		bytesUsed += footprintOf(each).bytes
	}
	otherWorker := func(m *message) bool { return m.worker != single.open[m.offset].worker }
	held := 0
	for m := range g.messages {
		held += heldBy(m)
	}
	switch {
	case g.held != held || single.held != held:
		return "the held messages are miscounted"
	case single.packed > 0:
		return "the reference has spans"
	case !bytes.Equal(got, want): // digests are hashes of these bytes
		return "the checkpoints differ"
	case w.packed.Unsettled() != w.single.Unsettled():
		return "the oldest messages differ"
	case slices.ContainsFunc(slices.Collect(g.messages), otherWorker):
		return "the workers differ"
	case w.packed.charged != bytesUsed:
		return "the charge is not the footprint"
	}
	return ""
}

func TestSpansAreBounded(t *testing.T) {
	g := newGroup()
	for range 2 * spansMax {
		g.take(&Take{Next: g.next, UpTo: g.next + packMin, Give: giving(g.next, g.next+packMin)}, 1)
		if len(g.spans) == 0 || len(g.spans) > spansMax || g.openCount() != int(g.next) {
			t.Fatalf("%d spans, and %d of %d messages are open", len(g.spans), g.openCount(), g.next)
		}
	}
}

// TestPackedLocksExpire: receivers are told when the locks in a span expire, and get the messages then.
func TestPackedLocksExpire(t *testing.T) {
	withQueue(t, Settings{Queue: true, Lock: 100 * time.Millisecond}, func(t *testing.T, p *fakePartition) {
		p.send(100)
		until := p.take(100)[0].Until
		n, next, err := p.service.Ready("")
		p.machine.viewFree("", func(g *group, _ int64) {
			if g.packed != 100 {
				t.Errorf("%d messages are in spans", g.packed)
			}
		})
		if err != nil || n != 0 || next.UnixMilli() != until {
			t.Fatalf("%d are ready, and more at %v: %v", n, next, err)
		}
		<-time.After(time.Until(next))
		if again := p.take(100); len(again) != 100 || again[99].Count != 2 {
			t.Errorf("%d messages came again", len(again))
		}
	})
}

// TestTendingKeepsSpans: the search for expired and dead messages does not unpack those that are locked.
func TestTendingKeepsSpans(t *testing.T) {
	withQueue(t, Settings{Queue: true, Lock: time.Hour}, func(t *testing.T, p *fakePartition) {
		p.send(100)
		p.take(100)
		term, err := p.service.lead()
		if err != nil {
			t.Fatal(err)
		}
		log, err := p.service.records()
		if err != nil {
			t.Fatal(err)
		}
		term.tendGroup("", log)
		p.machine.viewFree("", func(g *group, _ int64) {
			if g.packed != 100 {
				t.Errorf("%d messages are in spans", g.packed)
			}
		})
	})
}
