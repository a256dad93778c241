// Package pooltest compares what a structure is charged with the memory that it really takes.
package pooltest

import (
	"runtime"
	"testing"
)

// CheckCharge fails the test if the heap grows by more than twice the charge. build returns the structure and the bytes
// that its pool was charged. It should build about a megabyte or more, and no other test may run in parallel.
func CheckCharge(t testing.TB, build func() (keep any, charged int64)) {
	t.Helper()
	before := liveHeap()
	keep, charged := build()
	grown := settledHeap() - before
	runtime.KeepAlive(keep)
	runtime.KeepAlive(build) // freeing its inputs would hide growth
	t.Logf("the heap grew by %d bytes, and %d were charged", grown, charged)
	if grown > 2*charged {
		t.Errorf("the structure takes %.1f times its charge", float64(grown)/float64(charged))
	}
}

// settledHeap reads the live heap until two readings agree. A broker may still be reading ahead for its last client,
// and whatever it allocates during a collection counts as live.
func settledHeap() int64 {
	const readingsMax, toleranceBytes = 20, 256 << 10
	heap := liveHeap()
	for range readingsMax {
		previous := heap
		heap = liveHeap()
		if max(heap-previous, previous-heap) <= toleranceBytes {
			break
		}
	}
	return heap
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its contents for one more cycle
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
