package controller

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/load"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// Traffic is averaged over three terms. The medium term decides. The short one keeps partitions from moving for traffic
// that has ended, and the long one keeps them from following traffic that comes and goes.
const (
	shortTerm = iota
	mediumTerm
	longTerm
	terms
)

// longWindows is the length of the long term.
const longWindows = 12

// rate is bytes per second in each term.
type rate [terms]float64

func (r rate) plus(o rate) rate {
	for i := range r {
		r[i] += o[i]
	}
	return r
}

func (r rate) minus(o rate) rate {
	for i := range r {
		r[i] -= o[i]
	}
	return r
}

// traffic is the load of a partition: in on every replica, and out on the leader.
type traffic struct{ in, out rate }

// history has the moving averages of the partitions that have had traffic.
type history struct {
	observed time.Duration
	parts    map[transport.GroupID]traffic
}

// add takes a sample that stands for the time elapsed. Until a term has passed, its average is that of all samples.
func (h *history) add(s *metadata.State, sample *load.Cluster, elapsed, window time.Duration) {
	h.observed += elapsed
	var weights rate
	for i, term := range [terms]time.Duration{window / 30, window / 3, longWindows * window} {
		weights[i] = min(1, float64(elapsed)/float64(min(term, h.observed)))
	}
	next := make(map[transport.GroupID]traffic, len(h.parts))
	for p := range s.AllPartitions() {
		l, t := sample.Partitions[uint64(p.Group)], h.parts[p.Group]
		for i, w := range weights {
			t.in[i] += w * (float64(l.BytesIn) - t.in[i])
			t.out[i] += w * (float64(sent(p, l)) - t.out[i])
		}
		if l.BytesIn+l.BytesOut > 0 || t.in[longTerm]+t.out[longTerm] >= 1 {
			next[p.Group] = t
		}
	}
	h.parts = next
}
