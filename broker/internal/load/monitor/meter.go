package monitor

import (
	"math"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/load"
)

// counters are those of an open replica. They begin at zero when it opens.
type counters interface {
	Traffic() (in, out int64)
	LocalBytes() int64
}

type replica struct {
	counters
	group uint64
	leads bool
}

type average struct {
	of              counters
	in, out         int64 // the counters at the last sample
	rateIn, rateOut float64
}

// meter turns counters into exponential moving averages.
type meter struct {
	smoothing, measured time.Duration
	averages            map[uint64]average
}

// sample reads the counters, elapsed after the last time. It forgets the replicas that are not listed.
func (m *meter) sample(replicas []replica, elapsed time.Duration) *report {
	m.measured += elapsed
	seconds := max(elapsed, time.Millisecond).Seconds()
	weight := 1 - math.Exp(-seconds/m.smoothing.Seconds())
	out := &report{measured: m.measured, rows: make([]row, 0, len(replicas))}
	next := make(map[uint64]average, len(replicas))
	for _, r := range replicas {
		a := m.averages[r.group]
		if a.of != r.counters {
			a.of, a.in, a.out = r.counters, 0, 0
		}
		written, read := r.Traffic()
		recent := float64(written-a.in) / seconds
		a.rateIn += weight * (recent - a.rateIn)
		a.rateOut += weight * (float64(read-a.out)/seconds - a.rateOut)
		a.in, a.out = written, read
		next[r.group] = a
		out.rows = append(out.rows, row{r.group, load.Partition{BytesIn: int64(a.rateIn), BytesOut: int64(a.rateOut),
			RecentIn: int64(recent), Stored: r.LocalBytes(), Leads: r.leads}})
	}
	m.averages = next
	return out
}
