package growth

import (
	"math"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/load"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// targetUse is the share of the threshold that a step aims at, so that a slight rise does not cause the next.
const targetUse = 0.75

// window is a time in which a topic's partitions have been above the threshold on average, without a break. It uses
// no clock and no I/O.
type window struct {
	began   time.Time
	samples int64
	sums    []int64 // of the unsmoothed rates, by partition
}

// verdict is the outcome of a whole window.
type verdict struct {
	partitions     int   // how many the topic needs; never fewer than it has
	bytesPerSecond int64 // of the topic
	// skewed: the topic is above the threshold, but at least half of its partitions are not. Hot keys or producers
	// that choose their partitions are the cause, and more partitions would stay as idle.
	skewed bool
}

// observe adds a sample of all partitions. At the end of a window it returns a verdict, and begins anew.
func (w *window) observe(c metadata.GrowthConfig, at time.Time, partitions []load.Partition) (v verdict, ended bool) {
	n, total, known := len(partitions), int64(0), true
	for _, p := range partitions {
		total, known = total+p.BytesIn, known && p.Leads
	}
	if !known || total/int64(n) <= c.BytesPerSecond {
		*w = window{}
		return v, false
	}
	if len(w.sums) != n {
		*w = window{began: at, sums: make([]int64, n)}
		return v, false
	}
	w.samples++
	for i, p := range partitions {
		w.sums[i] += p.RecentIn
	}
	if at.Sub(w.began) < c.Window {
		return v, false
	}
	// The moving average alone would outlast a burst, and the window's mean alone would count a key that has moved twice.
	rates := make([]int64, n)
	for i, p := range partitions {
		rates[i] = min(w.sums[i]/w.samples, p.BytesIn)
	}
	*w = window{}
	return decide(c, rates), true
}

// decide sizes a topic by the rates of its partitions. A step at most doubles it.
func decide(c metadata.GrowthConfig, rates []int64) verdict {
	n := len(rates)
	v := verdict{partitions: n}
	for _, r := range rates {
		v.bytesPerSecond += r
	}
	mean, median := v.bytesPerSecond/int64(n), slices.Sorted(slices.Values(rates))[(n-1)/2]
	if typical := min(mean, median); typical > c.BytesPerSecond {
		factor := min(2, float64(typical)/(targetUse*float64(c.BytesPerSecond)))
		v.partitions = max(n, min(c.Max, int(math.Ceil(factor*float64(n)))))
	} else {
		v.skewed = mean > c.BytesPerSecond
	}
	return v
}
