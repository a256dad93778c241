package controller

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// loadModel is the load of the eligible brokers as it would be after the moves planned so far.
type loadModel struct {
	*observation
	brokers []*loadBroker
	byID    map[api.BrokerID]*loadBroker
	mean    rate
	minRate float64

	moves  []loadMove
	copies int // moves that build a replica
}

type loadBroker struct {
	id    api.BrokerID
	rack  string
	usage *Usage // as measured

	traffic                     rate
	stored                      int64
	replicas, leaders, building int

	busy, nearlyFull bool // it is to be relieved
	// led and followed are the partitions that may move.
	led, followed []*loadPart
}

type loadPart struct {
	*metadata.Partition
	traffic
	size  int64
	moved bool
}

func newLoadModel(
	o *observation, usage map[api.BrokerID]*Usage, rates map[transport.GroupID]traffic, minRate float64,
) *loadModel {
	m := &loadModel{observation: o, byID: map[api.BrokerID]*loadBroker{}, minRate: minRate}
	for _, b := range o.eligible() {
		c, u := o.State.CountsOf(b.ID), usage[b.ID]
		n := &loadBroker{id: b.ID, rack: b.Rack, usage: u, stored: u.DiskUsed, replicas: c.Desired, leaders: c.Preferred}
		m.brokers, m.byID[b.ID] = append(m.brokers, n), n
	}
	for p := range o.State.AllPartitions() {
		t, active := rates[p.Group]
		if !active {
			continue
		}
		for _, r := range p.Replicas {
			if n := m.byID[r.Broker]; n != nil {
				n.traffic = n.traffic.plus(t.in)
			}
		}
		if n := m.byID[o.leader(p)]; n != nil {
			n.traffic = n.traffic.plus(t.out)
		}
	}
	for _, n := range m.brokers {
		for term := range terms {
			m.mean[term] += n.traffic[term] / float64(len(m.brokers))
		}
	}
	return m
}

// addReplicas lists what may move. Internal topics stay, because all clients of a coordinator notice its move.
func (m *loadModel) addReplicas(rates map[transport.GroupID]traffic, recent map[transport.GroupID]time.Time) {
	for _, t := range m.State.AllTopics() {
		for _, p := range t.Partitions {
			l, measured := m.sample.Partitions[uint64(p.Group)]
			if _, cooling := recent[p.Group]; cooling || !measured || t.Internal || p.ByHand ||
				p.Leader == api.NoBroker || p.Leader != m.leader(p) {
				continue
			}
			part := &loadPart{Partition: p, traffic: rates[p.Group], size: l.Stored}
			for i, r := range p.Replicas {
				// In an idle cluster whose brokers are all there, every replica is on an eligible broker.
				if n := m.byID[r.Broker]; i > 0 && r.Broker != p.Leader {
					n.followed = append(n.followed, part)
				} else if !m.fixedLeaders {
					n.led = append(n.led, part)
				}
			}
		}
	}
}

// margin is how far the traffic of a busy broker exceeds the average.
func (m *loadModel) margin(term int) float64 { return max(busyAbove*m.mean[term], m.minRate) }

// excess is a broker's traffic above the average, in margins.
func (m *loadModel) excess(n *loadBroker, term int) float64 {
	return (n.traffic[term] - m.mean[term]) / m.margin(term)
}

// relieved reports whether a broker's traffic is near enough to the average for moves to end.
func (m *loadModel) relieved(n *loadBroker) bool {
	return min(m.excess(n, mediumTerm), m.excess(n, longTerm)) <= 0.5
}

// room is how many more bytes balancing may put on a broker. It is negative above the limit.
func (n *loadBroker) room() int64 { return cmp.Or(n.usage.DiskLimit, math.MaxInt64) - n.stored }

// fill is the share of the disk that is in use. A disk of unknown size counts as full.
func (n *loadBroker) fill() float64 {
	if n.usage.DiskCapacity <= 0 {
		return 1
	}
	return float64(n.stored) / float64(n.usage.DiskCapacity)
}

// mayReceive reports whether a replica may be built on a broker in place of that on another.
func (m *loadModel) mayReceive(p *loadPart, from, to *loadBroker) bool {
	// In a swap both replicas are there for a while, so the limit alone does not prove that there is space.
	if holds(p.Partition, to.id) || to.usage.DiskCapacity > 0 && p.size > (to.usage.DiskCapacity-to.stored)/2 {
		return false
	}
	anotherIn := func(rack string) bool {
		return slices.ContainsFunc(p.Replicas, func(r metadata.Replica) bool {
			return r.Broker != from.id && m.byID[r.Broker].rack == rack
		})
	}
	return from.rack == to.rack || !anotherIn(to.rack) || anotherIn(from.rack)
}
