package main

import (
	"slices"
	"sync"
	"time"
)

type span struct{ from, to time.Time }

func (s span) length() time.Duration { return s.to.Sub(s.from) }

func (s span) overlaps(other span) bool { return s.from.Before(other.to) && s.to.After(other.from) }

// waits records how long the clients behind a counter have waited. It needs two measures. The gaps show a client whose
// attempts all fail, and the latencies show one partition that stalls while the others advance the counter.
// A nil value records nothing.
type waits struct {
	mu        sync.Mutex
	last      time.Time
	gaps      []span // between two advances
	latencies []span // from the send of a message to its acknowledgement, or to its first delivery
}

func (w *waits) advanced(now time.Time) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.last.IsZero() {
		w.gaps = append(w.gaps, span{w.last, now})
	}
	w.last = now
}

func (w *waits) completed(s span) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.latencies = append(w.latencies, s)
}

// longest returns the longest wait that overlaps a period, including a gap that has not ended.
func (w *waits) longest(period span) (longest span) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range slices.Concat(w.gaps, w.latencies, []span{{w.last, period.to}}) {
		if s.overlaps(period) && s.length() > longest.length() {
			longest = s
		}
	}
	return longest
}

// upperQuartile is that of the latencies that began in a period, or 0 without any. Unlike the median, it shows one slow
// leader among three.
func (w *waits) upperQuartile(period span) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	var all []time.Duration
	for _, s := range w.latencies {
		if s.from.After(period.from) && s.from.Before(period.to) {
			all = append(all, s.length())
		}
	}
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return all[len(all)*3/4]
}
