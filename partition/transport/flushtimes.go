package transport

import (
	"sync/atomic"
	"time"
)

// flushMemory is the least time for which a long flush counts. It counts for twice that at most.
const flushMemory = 15 * time.Second

// flushTimes knows the longest time that a replica of this broker has lately waited for the disk.
type flushTimes struct {
	current, previous atomic.Int64  // the longest flush that has ended in a period of flushMemory
	began             time.Duration // of the current period; only age uses it
}

func (f *flushTimes) note(took time.Duration) {
	for old := f.current.Load(); int64(took) > old; old = f.current.Load() {
		f.current.CompareAndSwap(old, int64(took))
	}
}

// age begins a new period when it is time. Calls must not overlap.
func (f *flushTimes) age(now time.Duration) {
	if now-f.began < flushMemory {
		return
	}
	f.began = now
	f.previous.Store(f.current.Load())
	f.current.Store(0)
}

func (f *flushTimes) longest() time.Duration {
	return time.Duration(max(f.current.Load(), f.previous.Load()))
}
