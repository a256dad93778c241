package transport

import (
	"slices"
	"sync/atomic"
	"time"
)

const (
	// flushPeriods of flushPeriod each are the recent past.
	flushPeriods, flushPeriod = 16, time.Second
	// flushRepeats is in how many of them a wait must occur. The waits of one pause of the disk all end in one or two.
	flushRepeats = 4
)

// flushTimes knows how long the replicas of this broker have lately waited for the disk, again and again.
type flushTimes struct {
	current  atomic.Int64 // the longest flush that has ended in this period
	repeated atomic.Int64 // see repeatedWait

	// Only age uses these.
	began   time.Duration // of this period
	longest [flushPeriods]time.Duration
	oldest  int // index in longest
}

func (f *flushTimes) note(took time.Duration) {
	for old := f.current.Load(); int64(took) > old; old = f.current.Load() {
		f.current.CompareAndSwap(old, int64(took))
	}
}

// age begins a new period when it is time. Calls must not overlap.
func (f *flushTimes) age(now time.Duration) {
	if now-f.began < flushPeriod {
		return
	}
	f.began = now
	f.longest[f.oldest] = time.Duration(f.current.Swap(0))
	f.oldest = (f.oldest + 1) % flushPeriods
	sorted := f.longest
	slices.Sort(sorted[:])
	f.repeated.Store(int64(sorted[flushPeriods-flushRepeats]))
}

// repeatedWait is the longest wait that flushes have reached in flushRepeats of the recent periods.
func (f *flushTimes) repeatedWait() time.Duration { return time.Duration(f.repeated.Load()) }
