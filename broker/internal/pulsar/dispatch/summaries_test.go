package dispatch

import (
	"fmt"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/proto/record"
)

const randomCount, randomFromMs, randomSpanMs = 20_000, 20_000, 100_000

// newRandomRig has read messages with random due times, twenty times as many as it keeps in memory.
func newRandomRig(t *testing.T) *rig {
	r := newRig(t, randomCount/20, func(o record.Offset) int64 {
		return randomFromMs + int64(mix(uint32(o))%randomSpanMs)
	})
	r.end = randomCount
	r.expectUntil(randomFromMs-1, 0)
	return r
}

// expectUntil advances the clock in steps. It checks that messages arrive in the step in which they are due.
func (r *rig) expectUntil(untilMs int64, want int) {
	r.Helper()
	const stepMs = 500
	got := 0
	for r.nowMs < untilMs {
		r.nowMs = min(r.nowMs+stepMs, untilMs)
		r.settle(func(o record.Offset) {
			if lateMs := r.nowMs - r.dueOf(o); lateMs < 0 || lateMs >= stepMs {
				r.Fatalf("message %d is %d ms late", o, lateMs)
			}
			got++
		})
	}
	if got != want {
		r.Fatalf("%d messages were delivered, want %d", got, want)
	}
}

func TestPagesWithRandomDueTimesAreReadOnce(t *testing.T) {
	for name, prepare := range map[string]func(*rig){
		"by the eviction": func(*rig) {},
		"by a new leader": func(r *rig) {
			r.elect(pulsar.KeyShared)
			r.pagerRead = 0
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRandomRig(t)
			prepare(r)
			r.expectUntil(randomFromMs+randomSpanMs, randomCount)
			if r.pagerRead > randomCount*3/2 { // windows extend beyond their pages
				t.Errorf("the pager has read %d entries for %d messages", r.pagerRead, randomCount)
			}
			if left := r.sub.leader.service.trackedPool(); left != 0 {
				t.Errorf("%d bytes are still charged", left)
			}
		})
	}
}

func TestSummariesYieldTheirMemory(t *testing.T) {
	for name, free := range map[string]func(*rig){
		"to the entries of other subscriptions": func(r *rig) {
			broker := r.sub.leader.service
			broker.tracked.Add(broker.budget / 2)
			r.step(nil)
			if n := broker.summaries.Load(); n != 0 {
				r.Errorf("summaries keep %d bytes after a round", n)
			}
			r.expectUntil(randomFromMs+randomSpanMs, randomCount)
		},
		"with the last consumer": func(r *rig) { r.sub.closeAll() },
		"with their pages":       func(r *rig) { r.sub.acknowledgeBefore(r.end) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRandomRig(t)
			summaries := &r.sub.leader.service.summaries
			if n := summaries.Load(); n < randomCount*summaryEntryBytes/2 {
				t.Fatalf("summaries are charged %d bytes", n)
			}
			free(r)
			if n := summaries.Load(); n != 0 {
				t.Errorf("summaries keep %d bytes", n)
			}
		})
	}
}

// A message that a summary lists costs a read, even if compaction has removed it.
func TestSummariesEndWithCompaction(t *testing.T) {
	const survivors = 20
	r := newRandomRig(t)
	r.removed = func(o record.Offset) bool { return o%(randomCount/survivors) != 0 }
	r.read = windows{}
	r.expectUntil(randomFromMs+randomSpanMs, survivors)
	if r.replays > 2*r.delayedMax {
		t.Errorf("%d reads were made for %d messages", r.replays, survivors)
	}
	if backlog := r.sub.stats(record.Offsets{Stable: r.end}).Backlog; backlog != 0 {
		t.Errorf("the backlog is %d", backlog)
	}
}

func TestAResumedScanFindsWhatTheLogHas(t *testing.T) {
	r := newRig(t, delayedMax, func(o record.Offset) int64 { return int64(o%3) * (1<<40 + int64(o)) })
	r.elect(pulsar.KeyShared)
	r.end = 5000
	w := r.window(0, r.end)
	for i := range w.entries {
		first := &w.entries[i].Records[0]
		first.Key = fmt.Append(nil, i)
		if i%2 == 0 {
			first.Headers = append(first.Headers,
				record.HeaderField{Key: pulsar.ChunkHeader, Value: fmt.Append(nil, "0/", i)})
		}
	}
	known := newScan(cursor.Range{From: 4200, To: 4600})
	r.sub.collect(known, w)
	r.sub.putPage(cursor.Page{Range: known.Range, Count: 1})
	r.sub.summarize(known)
	for _, c := range []struct {
		cursor.Range
		readFrom record.Offset
	}{
		{known.Range, 4600},
		{cursor.Range{From: 4300, To: 4400}, 4600},
		{cursor.Range{From: 4300, To: 4900}, 4600},
		{cursor.Range{From: 4100, To: 4400}, 4100},
		{cursor.Range{From: 4700, To: 4900}, 4700},
	} {
		got, want := r.sub.resumeScan(c.Range), newScan(c.Range)
		if got.at != c.readFrom {
			t.Errorf("the scan of %v goes on at %d, want %d", c.Range, got.at, c.readFrom)
		}
		r.sub.collect(got, w)
		r.sub.collect(want, w)
		if !slices.EqualFunc(got.found, want.found, func(a, b *item) bool { return *a == *b }) {
			t.Errorf("the scan of %v differs from that of the log", c.Range)
		}
	}
}
