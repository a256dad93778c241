package main

import (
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
//     each batch. With a small heap it would collect every second or more often, and appends wait for that.
//
// A broker that starts, or creates partitions, counts as busy and not as under load (underLoad). What it allocates
// then lives long. With much garbage in between, these objects would lie scattered over many pages, and none of the
// pages would become free again.
const (
	collectEvery   = 5 * time.Second
	collectBusy    = 100       // percent, Go's default
	collectMost    = 300       // percent, of a small heap
	collectSpare   = 128 << 20 // bytes of garbage for which a heap need not be collected
	collectIdle    = 25        // percent
	idleHeapBytes  = 16 << 20  // collecting a heap that is smaller costs little
	loadAllocBytes = 64 << 20  // per second; a broker that stores or sends much allocates more
	loadGrowth     = 5         // of what a broker under load allocates, less than one part in so many stays
	idleTicks      = 3         // ticks in a row with little allocated, after which a broker is idle
)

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
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	last, lastLive, percent := sample[0].Value.Uint64(), sample[1].Value.Uint64(), collectBusy
	for idle := 0; ; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		metrics.Read(sample)
		now, live := sample[0].Value.Uint64(), sample[1].Value.Uint64()
		was, allocated := idle, now-last
		idle = idleFor(idle, allocated, live)
		busy := busyPercent(allocated, lastLive, live)
		last, lastLive = now, live
		switch {
		case idle < idleTicks:
			if busy != percent {
				percent = busy
				debug.SetGCPercent(percent)
			}
		case was < idleTicks:
			percent = collectIdle
			debug.SetGCPercent(percent)
			for range idleTicks { // each collection halves the stacks that are mostly unused
				runtime.GC()
			}
			debug.FreeOSMemory()
		}
	}
}

// busyPercent returns by how many percent the heap of a busy broker may grow between two collections, in steps of ten.
// allocated is what the broker has allocated in the last tick. before and live are what was in use after the last
// collection, at the tick's beginning and at its end. All are in bytes.
func busyPercent(allocated, before, live uint64) int {
	if !underLoad(allocated, before, live) {
		return collectBusy
	}
	return int(min(max(10*collectSpare/max(live, 1)*10, collectBusy), collectMost))
}

// underLoad says that a broker allocates very much, or more than its heap holds while the heap hardly grows.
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
