package controller

import (
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

const (
	// movesAhead is how far a plan looks at least. It begins only a few moves, and a rebalance may have thousands.
	movesAhead = 64
	// smallCluster is the number of partitions up to which every plan of a rebalance has a new model.
	smallCluster = 1000
	// partitionsPerChange spreads the cost of a model: it is used for one change per so many partitions.
	partitionsPerChange = 64
)

// schedule has the next moves of a rebalance. They come from a model of all partitions, which a large cluster cannot
// afford for each move.
type schedule struct {
	pending []*modelPart
	// age counts the changes of partitions since the model was made. At maxAge the schedule expires.
	age, maxAge int
}

// renew replaces the schedule and returns its model.
func (s *schedule) renew(v View, slots int) *model {
	*s = schedule{maxAge: max(0, v.State.PartitionCount()-smallCluster) / partitionsPerChange}
	ahead := min(slots, v.State.PartitionCount()) + movesAhead + s.maxAge
	m := rebalanced(v, false, ahead)
	for _, mp := range m.parts {
		if mp.moved && len(mp.moves()) > 0 {
			s.pending = append(s.pending, mp)
		}
	}
	return m
}

// rebalance takes the next moves of a rebalance, if it is asked for and there is nothing more urgent. Leaders are
// evened out when no replica is left to move, so that they are chosen once.
func (p *planner) rebalance(s *schedule) {
	if !p.State.Rebalance {
		*s = schedule{}
		return
	}
	if len(p.plan.Changes) > 0 || p.slots <= 0 {
		return
	}
	moving := p.slots < p.lim.MaxMoving
	if s.age < s.maxAge {
		if p.beginScheduled(s, p.outdated); len(s.pending) > 0 || moving {
			return
		}
	}
	m := s.renew(p.View, p.slots)
	if p.beginScheduled(s, func(*modelPart) bool { return false }); len(s.pending) > 0 || moving {
		return
	}
	for _, mp := range m.parts {
		if mp.brokers[0] != mp.p.Replicas[0].Broker {
			p.change(mp.p, mp.change().Replicas,
				fmt.Sprintf("balance: broker %d leads instead of %d", mp.brokers[0], mp.p.Replicas[0].Broker))
		}
	}
	p.plan.Balanced = len(p.plan.Changes) == 0
}

// beginScheduled begins what the limits allow. A move stays pending until it is outdated, because its proposal may
// fail. A move to a full broker waits for space.
func (p *planner) beginScheduled(s *schedule, outdated func(*modelPart) bool) {
	s.pending = slices.DeleteFunc(s.pending, func(mp *modelPart) bool {
		waits := func(id api.BrokerID) bool { return !holds(mp.p, id) && (p.Full[id] || !p.mayBuild(id)) }
		if p.slots <= 0 || slices.ContainsFunc(mp.brokers, waits) {
			return false
		}
		if outdated(mp) {
			return true
		}
		moves := mp.moves()
		for _, m := range moves {
			p.building[m.To]++
		}
		p.slots--
		p.change(mp.p, mp.change().Replicas, "balance: "+describeMoves(moves))
		return false
	})
}

// outdated reports whether a scheduled move has begun, or has lost its purpose through other changes.
func (p *planner) outdated(mp *modelPart) bool {
	if now := p.State.PartitionOf(mp.p.Group); now == nil || !samePlacement(now, mp.p) {
		return true
	}
	return !mp.forRacks && slices.ContainsFunc(mp.moves(), func(m api.ReplicaMove) bool {
		u := p.Usage[m.To]
		return p.load.replicas[m.From] <= p.load.replicas[m.To] || u.DiskLimit > 0 && u.DiskUsed > u.DiskLimit
	})
}
