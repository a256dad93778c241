package brokercmd

import (
	"cmp"
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// How much garbage may gather before it is collected depends on what the broker does:
//
//   - A busy broker has Go's default: the heap may double.
//   - An idle broker collects earlier (collectIdle). It allocates so little that it collects seldom all the same, and a
//     doubled heap would be wasted memory. One with a trickle of records over many partitions is not idle: it would
//     collect every second, and each time look at the stacks of thousands of goroutines.
//   - A broker under load may gather collectSpare first. It allocates what its producers send, and a few kilobytes for
//     each batch. With a small heap it would collect every second or more often, and appends wait for that. A load
//     ends only when the broker is idle: caches that fill make the heap grow, too, and cost nothing to collect.
//
// A broker that starts, or creates partitions, counts as busy and not as under load (underLoad). What it allocates
// then lives long. With much garbage in between, these objects would lie scattered over many pages, and none of the
// pages would become free again. That price is paid only from about 1,500 replicas on (opening): there collections
// take a sixth of the time that partitions wait for their leaders, and find little.
const (
	collectEvery   = 5 * time.Second
	collectBusy    = 100       // percent, Go's default
	collectMost    = 1000      // percent, of a small heap
	collectSpare   = 128 << 20 // bytes of garbage for which a heap need not be collected
	collectIdle    = 25        // percent
	idleHeapBytes  = 16 << 20  // collecting a heap that is smaller costs little
	loadAllocBytes = 64 << 20  // per second; a broker that stores or sends much allocates more
	loadGrowth     = 5         // of what a broker under load allocates, less than one part in so many stays
	idleTicks      = 3         // ticks in a row with little allocated, after which a broker is idle
)

// A replica has about six goroutines.
const (
	openingFrom  = 8000      // goroutines
	openingBy    = 500       // more goroutines than at the last tick
	openingSpare = 256 << 20 // bytes of garbage
	openingMost  = 600       // percent
)

// heapState is what the collector is tuned by.
type heapState struct {
	allocated  uint64 // bytes, since the start
	live       uint64 // bytes in use after the last collection
	goroutines int
}

func readHeap() heapState {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	return heapState{sample[0].Value.Uint64(), sample[1].Value.Uint64(), runtime.NumGoroutine()}
}

// collectLess adapts Go's garbage collector to what the broker does, until ctx ends. When the broker becomes idle,
// collectLess also gives free memory back to the operating system. If the variable GOGC is set, collectLess changes
// nothing.
func collectLess(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}
	tick := time.NewTicker(collectEvery)
	defer tick.Stop()
	defer debug.SetGCPercent(collectBusy)
	t := tuner{last: readHeap(), percent: collectBusy, limit: uint64(debug.SetMemoryLimit(-1))}
	for collected := nextCollection(); ; {
		was := t.percent
		select {
		case <-tick.C:
			t.tick(readHeap())
		case <-collected:
			collected = nextCollection()
			t.collected(readHeap())
		case <-ctx.Done():
			return
		}
		if t.percent == was {
			continue
		}
		if debug.SetGCPercent(t.percent); t.percent == collectIdle {
			for range idleTicks { // each collection halves the stacks that are mostly unused
				runtime.GC()
			}
			debug.FreeOSMemory()
		}
	}
}

// nextCollection returns a channel that is closed after the next collection.
func nextCollection() <-chan struct{} {
	done := make(chan struct{})
	runtime.AddCleanup(new(heapState), func(done chan struct{}) { close(done) }, done)
	return done
}

// tuner decides by how many percent the heap may grow between two collections.
type tuner struct {
	percent int
	limit   uint64    // Go's memory limit in bytes; 0: none
	last    heapState // at the last tick
	idle    int       // ticks in a row
	loaded  bool      // there was a load since the broker was idle
}

// spare bounds the extra garbage to a quarter of the memory limit, because it displaces the page cache. Near the limit
// Go collects earlier, whatever the percentage.
func (t *tuner) spare(bytes uint64) uint64 { return min(bytes, cmp.Or(t.limit/4, bytes)) }

func (t *tuner) tick(now heapState) {
	allocated := now.allocated - t.last.allocated
	switch t.idle = idleFor(t.idle, allocated, now.live); {
	case t.idle == idleTicks:
		t.percent, t.loaded = collectIdle, false
	case t.loaded || underLoad(allocated, t.last.live, now.live):
		t.percent, t.loaded = sparePercent(t.spare(collectSpare), now.live, collectMost), true
	default:
		t.percent = collectBusy
	}
	t.opening(now)
	t.last = now
}

// collected raises the percentage right after a collection, if a load has begun or replicas are opening. By the next
// tick a small heap would have been collected dozens of times, and thousands of replicas would be open. It lowers the
// percentage if the heap has grown, or a large heap could grow tenfold until the next tick.
func (t *tuner) collected(now heapState) {
	spare := uint64(collectSpare)
	if now.goroutines >= openingFrom {
		spare = openingSpare
	}
	t.percent = min(t.percent, sparePercent(t.spare(spare), now.live, collectMost))
	allocated := now.allocated - t.last.allocated
	if idleFor(0, allocated, now.live) == 0 && underLoad(allocated, t.last.live, now.live) {
		t.percent, t.idle = sparePercent(t.spare(collectSpare), now.live, collectMost), 0
	}
	t.opening(now)
}

// opening lets more garbage gather if a broker with many replicas is opening more.
func (t *tuner) opening(now heapState) {
	if now.goroutines >= openingFrom && now.goroutines >= t.last.goroutines+openingBy {
		t.percent, t.idle = sparePercent(t.spare(openingSpare), now.live, openingMost), 0
	}
}

// sparePercent is what lets so many bytes of garbage gather beside a live heap, in steps of ten.
func sparePercent(spare, live, most uint64) int {
	return int(min(max(10*spare/max(live, 1)*10, collectBusy), most))
}

// underLoad says that a broker allocates very much, or more than its heap holds while the heap hardly grows.
// allocated is of one tick. before and live are what was in use after the last collection, at the tick's beginning and
// at its end. All are in bytes.
func underLoad(allocated, before, live uint64) bool {
	return allocated >= loadAllocBytes*uint64(collectEvery/time.Second) ||
		allocated > live && live < before+allocated/loadGrowth
}

// idleFor counts the ticks in a row in which so little was allocated that even with collectIdle there is at most one
// collection in a tick. live is what was in use after the last one, in bytes.
func idleFor(ticks int, allocated, live uint64) int {
	if allocated > max(live, idleHeapBytes)*collectIdle/100 {
		return 0
	}
	return min(ticks+1, idleTicks)
}
