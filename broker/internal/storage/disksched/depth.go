package disksched

import (
	"math"
	"sync/atomic"
	"time"
)

const (
	// depthMin reads may be under way, and as many as the disk serves in depthTime and twice its usual latency.
	depthMin  = 2
	depthTime = 20 * time.Millisecond
)

// depth bounds the reads that go on at the same time while there is no throttle.
//
// A replay of many partitions can put half a second of reads into the queue of a small volume, and the control needs
// several commits to react. The bound costs no throughput, because it leaves the disk a queue and grows with its speed.
type depth struct {
	reading atomic.Int32 // reads under way

	perSecond float64 // a moving average over a second, which the burst of a cloud volume hardly changes
	noted     time.Time
}

func (d *depth) run(read func() int64) int64 {
	d.reading.Add(1)
	defer d.reading.Add(-1)
	return read()
}

// note counts an operation of the disk.
func (d *depth) note(now time.Time) {
	d.perSecond = d.perSecond*math.Exp(-now.Sub(d.noted).Seconds()) + 1
	d.noted = now
}

// room is how many more reads may run. It can be negative. usual is the latency of the disk without those reads.
func (d *depth) room(usual time.Duration) int {
	return depthMin + int(d.perSecond*(2*usual+depthTime).Seconds()) - int(d.reading.Load())
}
