package dispatch

import (
	"flag"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/proto/record"
)

var scheduled = flag.Int("scheduled", 300_000, "scheduled messages in TestScheduledMessagesCostBoundedMemory")

// rig runs the rounds of a subscription with one consumer, on a computed log and a manual clock.
type rig struct {
	*testing.T
	moment
	dueOf      func(record.Offset) int64
	delayedMax int
	machine    *cursor.Machine
	sub        *subscription
	consumer   *consumer
	read       windows

	removed   func(record.Offset) bool // by compaction; may be nil
	pagerRead int                      // entries
	replays   int                      // reads for queued entries
}

func newRig(t *testing.T, delayedMax int, dueOf func(record.Offset) int64) *rig {
	r := &rig{T: t, moment: moment{nowMs: 10_000, paging: true}, dueOf: dueOf, delayedMax: delayedMax,
		machine: cursor.NewMachine()}
	r.apply(cursor.Event{Kind: cursor.Put, Name: "s"})
	r.elect(pulsar.Shared)
	return r
}

func (r *rig) apply(events ...cursor.Event) {
	if err := r.machine.Apply(cursor.Encode(events...), time.Time{}, 1); err != nil {
		r.Fatal(err)
	}
}

// elect starts a new leader from a checkpoint.
func (r *rig) elect(kind pulsar.Type) {
	checkpoint, _ := r.machine.Checkpoint()
	if err := r.machine.Restore(checkpoint); err != nil {
		r.Fatal(err)
	}
	l := &leader{service: &Service{budget: 256 << 20, delayedMax: r.delayedMax}, machine: r.machine}
	r.sub = newSubscription(l, "s", true, r.machine.Cursors()["s"])
	r.sub.running = true
	c, err := r.sub.attach(pulsar.SubscribeRequest{Type: kind, Durable: true})
	if err != nil {
		r.Fatal(err)
	}
	r.consumer = c.(*consumer)
	r.consumer.Flow(500)
}

func (r *rig) window(from, size record.Offset) *window {
	w := &window{from: from, to: min(from+size, r.end), entries: make([]pulsar.Entry, 0, size)}
	for o := from; o < w.to; o++ {
		if r.removed != nil && r.removed(o) {
			continue
		}
		records := []record.Record{{Offset: o}}
		if due := r.dueOf(o); due > 0 {
			records[0].Headers = []record.HeaderField{record.Due(time.UnixMilli(due))}
		}
		w.entries = append(w.entries, pulsar.Entry{ID: o, Size: 1, Records: records})
	}
	return w
}

// step runs a round, and acknowledges what it delivers. It reports whether the dispatcher would go on without a timer.
func (r *rig) step(delivered func(record.Offset)) (busy bool) {
	p := r.sub.round(r.read, r.moment)
	read := func(w **window, from, size record.Offset) {
		if from >= 0 && from < r.end {
			*w, busy = r.window(from, size), true
		}
	}
	read(&r.read.replay, p.replay, 16)
	read(&r.read.head, p.head, 700)
	read(&r.read.page, p.page, 1500)
	if p.replay >= 0 {
		r.replays++
	}
	if p.page >= 0 {
		r.pagerRead += len(r.read.page.entries)
	}
	d, _ := r.consumer.poll()
	for _, e := range d.Entries {
		delivered(e.ID)
		r.ack(e.ID)
		r.consumer.Flow(1)
	}
	select {
	case <-r.sub.news:
		return true
	default:
		return busy
	}
}

func (r *rig) ack(o record.Offset) {
	if _, err := r.consumer.ackKnown([]pulsar.Ack{{Entry: o}}, false, r.window(o, 1)); err != nil {
		r.Fatal(err)
	}
}

func (r *rig) settle(delivered func(record.Offset)) {
	for busy := true; busy; {
		busy = r.step(delivered)
		r.apply(r.sub.takeUnsaved()...)
	}
}

// Every other message is scheduled, which is the worst case for the acknowledged ranges.
func TestScheduledMessagesCostBoundedMemory(t *testing.T) {
	const tomorrow = 86_400_000
	r := newRig(t, delayedMax, func(o record.Offset) int64 {
		return int64(o%2) * (tomorrow + int64(mix(uint32(o))%tomorrow))
	})
	r.end = record.Offset(2 * *scheduled)
	got, items, ranges := 0, 0, 0
	count := func(record.Offset) {
		got, items, ranges = got+1, max(items, r.sub.open.Len()), max(ranges, len(r.sub.acked))
	}
	r.settle(count)
	r.elect(pulsar.Shared)
	r.end++
	r.settle(count)
	stats := r.sub.stats(record.Offsets{Stable: r.end})
	if got != *scheduled+1 || stats.Backlog != int64(*scheduled) || stats.Delayed != stats.Backlog {
		t.Errorf("%d messages were delivered; %d are in the backlog, and %d delayed", got, stats.Backlog, stats.Delayed)
	}
	if max(items, ranges) > 2*delayedMax {
		t.Errorf("the subscription had %d items and %d ranges", items, ranges)
	}
	var memory runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&memory)
	checkpoint, _ := r.machine.Checkpoint()
	t.Logf("at most %d items; %d pages, a checkpoint of %d KiB, a heap of %d MiB", items, len(r.sub.pages),
		len(checkpoint)>>10, memory.HeapAlloc>>20)
}

func TestNoPagesBelowTheirFeatureLevel(t *testing.T) {
	r := newRig(t, 10, func(record.Offset) int64 { return 1 << 40 })
	r.end, r.paging = 100, false
	for _, want := range []int64{0, 1} {
		r.settle(func(o record.Offset) { t.Errorf("%d was delivered", o) })
		if got := r.machine.PagesSize(); got != want {
			t.Errorf("got %d pages, want %d", got, want)
		}
		r.paging = true
	}
}

// pagingModel knows which messages are acknowledged in the leader's memory, and which in the replicated cursor.
type pagingModel struct {
	*rig
	due          []int64
	done, stored []bool
}

func (m *pagingModel) delivered(o record.Offset) {
	shared := m.sub.shared()
	if m.done[o] || shared && m.due[o] > m.nowMs {
		m.Fatalf("%d, due at %d, was delivered at %d; acknowledged: %t", o, m.due[o], m.nowMs, m.done[o])
	}
	m.done[o] = true
	for earlier := o % 16; earlier < o; earlier += 16 { // a sample of the pairs
		if !m.done[earlier] && (!shared || m.due[earlier] <= m.due[o]) {
			m.Fatalf("%d, due at %d, overtook %d, due at %d", o, m.due[o], earlier, m.due[earlier])
		}
	}
}

func (m *pagingModel) act(rng *rand.Rand) {
	switch choice := rng.IntN(20); {
	case choice < 4:
		for range rng.IntN(1500) {
			due := []int64{0, m.nowMs + 3000, m.nowMs - 500 + rng.Int64N(20_000)}[rng.IntN(3)]
			m.due, m.done, m.stored = append(m.due, due), append(m.done, false), append(m.stored, false)
			m.end++
		}
	case choice < 9:
		m.nowMs += rng.Int64N(1200)
	case choice < 12 && m.end > 0:
		o := record.Offset(rng.IntN(len(m.due)))
		m.ack(o)
		m.done[o] = true
	case choice < 14:
		m.elect([]pulsar.Type{pulsar.Shared, pulsar.Shared, pulsar.KeyShared, pulsar.KeyShared, 0}[rng.IntN(5)])
		copy(m.done, m.stored)
	case choice < 15:
		m.sub.dropSummary(record.Offset(rng.Int64N(int64(m.end) + 1)))
		for _, e := range m.sub.takeUnsaved() {
			m.sub.saveAgain(e)
		}
	default:
		m.apply(m.sub.takeUnsaved()...)
		copy(m.stored, m.done)
		first := slices.Index(m.done, false)
		if held, _ := m.machine.Held(); first >= 0 && int(held) > first {
			m.Fatalf("retention may pass %d, up to %d", first, held)
		}
	}
}

// Across leader changes and changes of the type, no message is lost, repeated after its stored acknowledgement, early,
// or ahead of an earlier one that is due no later.
func TestPagingMatchesAModel(t *testing.T) {
	for seed := range uint64(12) {
		t.Logf("seed %d", seed)
		rng, m := rand.New(rand.NewPCG(seed, 0)), new(pagingModel)
		m.rig = newRig(t, 1+rng.IntN(400), func(o record.Offset) int64 { return m.due[o] })
		for range 100 {
			m.act(rng)
			for range rng.IntN(1 << rng.IntN(10)) {
				m.step(m.delivered)
			}
			want := len(slices.DeleteFunc(slices.Clone(m.done), func(done bool) bool { return done }))
			if got := m.sub.stats(record.Offsets{Stable: m.end}).Backlog; got != int64(want) {
				t.Fatalf("the backlog is %d, want %d", got, want)
			}
		}
		m.nowMs += 30_000
		m.settle(m.delivered)
		if held, _ := m.machine.Held(); slices.Contains(m.done, false) || held != m.end {
			t.Fatalf("message %d was not delivered; the cursor is at %d of %d", slices.Index(m.done, false), held, m.end)
		}
	}
}

// A consumer joins while the writer of acknowledgements is locked out, so it must not visit the waiting entries.
func TestJoiningConsumersRebalanceOnceBeforeTheNextDelivery(t *testing.T) {
	r := newRig(t, delayedMax, func(record.Offset) int64 { return 0 })
	r.elect(pulsar.KeyShared)
	r.consumer.Spend(500)
	const waiting = 1000
	for o := range record.Offset(waiting) {
		it := &item{Range: cursor.Range{From: o, To: o + 1}, hash: uint16(mix(uint32(o)))}
		r.sub.track(it)
		r.sub.enqueue(it)
	}
	for range 10 {
		if _, err := r.sub.attach(pulsar.SubscribeRequest{Type: pulsar.KeyShared, Durable: true}); err != nil {
			t.Fatal(err)
		}
	}
	if n := r.consumer.waiting.Len(); n != waiting {
		t.Errorf("joining has moved %d entries", waiting-n)
	}
	r.sub.round(r.read, r.moment)
	for _, c := range r.sub.consumers {
		c.waiting.Ascend(func(it *item) bool {
			if r.sub.ownerOf(it.hash) != c {
				t.Fatalf("entry %d waits for the wrong consumer", it.From)
			}
			return true
		})
	}
	if n := r.consumer.waiting.Len(); n > waiting/2 {
		t.Errorf("the first consumer keeps %d entries", n)
	}
}
