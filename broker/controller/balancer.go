package controller

import (
	"maps"
	"math"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/load"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// busyAbove is the share by which the traffic of a busy broker exceeds the average. It is relieved to half of that.
const busyAbove = 0.2

// balancer decides when to balance by load, and a loadModel decides how. Neither has a clock or does I/O.
//
// Nothing of it is replicated. A new controller observes traffic for a whole window first, which outlasts the cooldown
// of every partition that its predecessor moved.
type balancer struct {
	history history
	sampled time.Time // of the last sample
	planned time.Time // of the last search for moves

	busy, nearlyFull alarms
	moved            map[transport.GroupID]time.Time // within the last window
}

func newBalancer() *balancer {
	return &balancer{busy: alarms{}, nearlyFull: alarms{}, moved: map[transport.GroupID]time.Time{}}
}

// alarms has the brokers that are above a high mark, or have not yet come down to a low one.
type alarms map[api.BrokerID]alarm

type alarm struct {
	since  time.Time
	firing bool
}

// update returns whether a broker's alarm fires: from when it has been high for the whole delay until it is low.
func (as alarms) update(id api.BrokerID, high, low bool, now time.Time, delay time.Duration) bool {
	a, known := as[id]
	if low || !high && !a.firing {
		delete(as, id)
		return false
	}
	if !known {
		a.since = now
	}
	a.firing = a.firing || now.Sub(a.since) >= delay
	as[id] = a
	return a.firing
}

// observation is the input of a balancer. Its Now is on the clock of the sample.
type observation struct {
	View
	sample *load.Cluster
	limits Limits
	// idle is set if no partition moves or waits to.
	idle bool
	// fixedLeaders is set if preferred leaders do not take over by themselves.
	fixedLeaders bool
}

// leader is the broker that leads a partition in the long run.
func (o *observation) leader(p *metadata.Partition) api.BrokerID {
	if o.fixedLeaders {
		return p.Leader
	}
	return p.Replicas[0].Broker
}

// complete reports whether all brokers that matter are there, and have recent and settled measurements.
func (o *observation) complete(window time.Duration) bool {
	for id, b := range o.State.Brokers {
		if o.State.ReplicasOn(id) == 0 && (b.Draining || !o.Alive[id]) {
			continue
		}
		l := o.sample.Brokers[id]
		if !o.Alive[id] || l == nil || o.Now.Sub(l.At) > load.MaxAge || l.Measured < min(window/30, 2*load.Smoothing) {
			return false
		}
	}
	return true
}

// observe takes the next sample. It returns the usage of brokers, and the moves to make now.
func (b *balancer) observe(o observation) (map[api.BrokerID]*Usage, []loadMove) {
	cfg, usage := o.State.LoadBalance(), usageOf(o.State, o.sample)
	if !cfg.Enabled {
		*b = *newBalancer()
		return usage, nil
	}
	limitDisks(o.View, usage)
	elapsed := o.sample.At.Sub(b.sampled)
	b.sampled = o.sample.At
	if elapsed <= 0 || elapsed > load.MaxAge || !o.complete(cfg.Window) {
		clear(b.busy)
		clear(b.nearlyFull)
		return usage, nil
	}
	b.history.add(o.State, o.sample, elapsed, cfg.Window)
	m := newLoadModel(&o, usage, b.history.parts, float64(cfg.MinRate))
	if !b.markOverloaded(m, cfg.Window) || !o.idle || o.State.Rebalance || o.Now.Sub(b.planned) < cfg.Window/30 {
		return usage, nil
	}
	b.planned = o.Now
	maps.DeleteFunc(b.moved, func(_ transport.GroupID, at time.Time) bool { return o.Now.Sub(at) >= cfg.Window })
	m.addReplicas(b.history.parts, b.moved)
	moves := m.plan()
	for _, move := range moves {
		b.moved[move.change.Group] = o.Now
	}
	return usage, moves
}

// markOverloaded tells the model which brokers to relieve, and reports whether there are any.
func (b *balancer) markOverloaded(m *loadModel, window time.Duration) (found bool) {
	// A young long-term average may have seen only a part of a cycle, so it takes a larger excess.
	lasting := math.Sqrt(max(1, float64(longWindows*window)/float64(b.history.observed)))
	for _, n := range m.brokers {
		n.usage.Busy = m.excess(n, mediumTerm) > 1 && m.excess(n, shortTerm) > 0.5
		high := n.usage.Busy && m.excess(n, longTerm) > lasting
		n.busy = b.busy.update(n.id, high, m.relieved(n), m.Now, window/6) && b.history.observed >= window
		n.nearlyFull = b.nearlyFull.update(n.id, n.usage.NearlyFull, n.room() >= 0, m.Now, window/6)
		found = found || n.busy || n.nearlyFull
	}
	return found
}
