// Package monitor samples the load of a broker's replicas, and collects the samples of all brokers at the controller.
package monitor

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/load"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
)

const (
	// unusedPolls is how many polls follow the last call of Cluster.
	unusedPolls = 30
	callTimeout = 2 * time.Second
)

// Monitor is one broker's part. Its methods are safe for concurrent use.
type Monitor struct {
	route    *route.Router
	interval time.Duration
	own      atomic.Pointer[report]
	cluster  atomic.Pointer[load.Cluster]
	polls    atomic.Int64 // how many are still wanted
}

// New returns a Monitor that answers other brokers. An interval of 0 is load.Interval.
func New(r *route.Router, interval time.Duration) *Monitor {
	m := &Monitor{route: r, interval: cmp.Or(interval, load.Interval)}
	methodReport.Handle(r.Peers, m.onReport)
	return m
}

// Interval returns the time between two samples.
func (m *Monitor) Interval() time.Duration { return m.interval }

// Cluster returns the result of the last poll, and keeps the polls going. It is nil before the first poll, and on all
// brokers but the controller.
func (m *Monitor) Cluster() *load.Cluster {
	m.polls.Store(unusedPolls)
	if !m.route.Metadata.IsLeader() {
		return nil
	}
	return m.cluster.Load()
}

// Run samples and polls until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	tick := time.NewTicker(m.interval)
	defer tick.Stop()
	local := meter{smoothing: m.interval * (load.Smoothing / load.Interval)}
	for last := time.Now(); ; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		now := time.Now()
		r := local.sample(m.replicas(), now.Sub(last))
		var err error
		if r.free, err = m.route.Replicas().FreeBytes(); err != nil {
			r.free = -1
		}
		m.own.Store(r)
		last = now
		m.cluster.Store(m.poll(ctx))
	}
}

func (m *Monitor) replicas() (out []replica) {
	for _, h := range m.route.Replicas().All() {
		_, p := h.Assigned()
		if r := h.Open(); r != nil && p != nil {
			out = append(out, replica{counters: r, group: uint64(p.Group), leads: h.Leads()})
		}
	}
	return out
}

func (m *Monitor) poll(ctx context.Context) *load.Cluster {
	if m.polls.Add(-1) < 0 || !m.route.Metadata.IsLeader() {
		return nil
	}
	brokers := m.Collect(ctx, nil)
	if last := m.cluster.Load(); last != nil {
		for id, b := range last.Brokers {
			if brokers[id] == nil && m.route.Alive(id) && time.Since(b.At) < m.interval*(load.MaxAge/load.Interval) {
				brokers[id] = b
			}
		}
	}
	return load.Merge(brokers, time.Now())
}

// Collect asks the brokers for their last samples of a topic, or of all topics if t is nil. It works on any broker,
// and leaves out those that do not answer.
func (m *Monitor) Collect(ctx context.Context, t *metadata.Topic) map[api.BrokerID]*load.Broker {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	brokers, name := m.route.Metadata.Latest().SortedBrokers(), ""
	if t != nil {
		name = t.Name
		hosts := map[api.BrokerID]bool{}
		for _, p := range t.Partitions {
			for _, r := range p.Known() {
				hosts[r.Broker] = true
			}
		}
		brokers = slices.DeleteFunc(slices.Clone(brokers), func(b *metadata.Broker) bool { return !hosts[b.ID] })
	}
	answers := make([]*load.Broker, len(brokers))
	var g panics.Group
	for i, b := range brokers {
		if b.AwaySinceMs != 0 {
			continue
		}
		g.Go(func() error {
			if r, err := methodReport.Call(ctx, m.route.Peers, metadata.ServerAddress(b.ID), name); err == nil {
				answers[i] = r.broker(time.Now())
			}
			return nil
		})
	}
	_ = g.Wait()
	out := map[api.BrokerID]*load.Broker{}
	for i, answer := range answers {
		if answer != nil {
			out[brokers[i].ID] = answer
		}
	}
	return out
}

func (m *Monitor) onReport(_ context.Context, topic string) (report, error) {
	own := m.own.Load()
	if own == nil {
		return report{}, api.Errorf(api.CodeLeaderNotAvailable, "broker %d has not measured its load yet", m.route.ID)
	}
	r := *own
	if topic == "" {
		return r, nil
	}
	wanted := map[uint64]bool{}
	if t := m.route.Metadata.Latest().Topic(topic); t != nil {
		for _, p := range t.Partitions {
			wanted[uint64(p.Group)] = true
		}
	}
	r.rows = slices.DeleteFunc(slices.Clone(r.rows), func(p row) bool { return !wanted[p.group] })
	return r, nil
}
