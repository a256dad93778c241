package controller

import (
	"cmp"
	"math"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// A rebalance is planned on a model of the desired replicas, move by move: always one replica from a broker with more
// to one with at least two fewer, never making a partition's spread over racks worse, until no such move is left. Each
// move brings the numbers closer, so there is none that a later one takes back. Within a rack the numbers end up within
// one of each other; over all brokers too, if there are no racks.

// model is the desired placement as it would be.
type model struct {
	brokers map[api.BrokerID]*modelBroker // eligible ones
	sorted  []*modelBroker                // by ID
	racks   int                           // different ones among brokers
	parts   []*modelPart
}

type modelBroker struct {
	id     api.BrokerID
	rack   int
	count  int          // of all replicas
	topics map[int]int  // replicas by topic
	parts  []*modelPart // those that are not fixed
	barred []int        // by rack: how many of parts would be in fewer racks if they went there
	next   int          // where in parts the next search begins
	// room is the bytes left below the disk limit, and size the average of a replica.
	room, size int64
}

type modelPart struct {
	p       *metadata.Partition
	topic   int
	brokers []api.BrokerID
	fixed   bool // moving, in need of repair, or placed by an operator: counts, but is left alone

	moved, forRacks bool
}

// newModel makes the model. byHand includes the partitions that an operator has placed among those that may move.
func newModel(v View, byHand bool) *model {
	m := &model{brokers: map[api.BrokerID]*modelBroker{}}
	racks := map[string]int{}
	for _, b := range v.eligible() {
		if _, known := racks[b.Rack]; !known {
			racks[b.Rack] = m.racks
			m.racks++
		}
		m.brokers[b.ID] = &modelBroker{id: b.ID, rack: racks[b.Rack], topics: map[int]int{},
			barred: make([]int, len(v.State.Brokers))}
		m.sorted = append(m.sorted, m.brokers[b.ID])
	}
	for topic, t := range v.State.SortedTopics() {
		for _, p := range t.Partitions {
			m.add(&modelPart{p: p, topic: topic, brokers: metadata.BrokerIDs(p.Replicas),
				fixed: p.Moving() || p.Reassignment != nil || p.ByHand && !byHand || !v.hasQuorum(p)})
		}
	}
	for _, b := range m.sorted {
		u := v.Usage[b.id]
		b.room, b.size = cmp.Or(u.DiskLimit, math.MaxInt64)-u.DiskUsed, u.DiskUsed/int64(max(1, b.count))
	}
	return m
}

func (m *model) add(mp *modelPart) {
	m.parts = append(m.parts, mp)
	for _, id := range mp.brokers {
		if b := m.brokers[id]; b != nil {
			b.count++
			b.topics[mp.topic]++
		} else {
			mp.fixed = true
		}
	}
	if !mp.fixed {
		for _, id := range mp.brokers {
			m.brokers[id].parts = append(m.brokers[id].parts, mp)
		}
		m.bar(mp, 1)
	}
}

// bar adds n to barred: a replica that is alone in its rack cannot go to the rack of another.
func (m *model) bar(mp *modelPart, n int) {
	racks := make([]int, 0, 8)
	for _, id := range mp.brokers {
		racks = append(racks, m.brokers[id].rack)
	}
	for i, id := range mp.brokers {
		if slices.Contains(racks[:i], racks[i]) || slices.Contains(racks[i+1:], racks[i]) {
			continue
		}
		for j, rack := range racks {
			if j != i && !slices.Contains(racks[:j], rack) {
				m.brokers[id].barred[rack] += n
			}
		}
	}
}

// spread counts the racks of brokers.
func (m *model) spread(brokers []api.BrokerID) int {
	racks := make([]int, 0, 8)
	for _, id := range brokers {
		if b := m.brokers[id]; b != nil && !slices.Contains(racks, b.rack) {
			racks = append(racks, b.rack)
		}
	}
	return len(racks)
}

func replaced(brokers []api.BrokerID, from, to api.BrokerID) []api.BrokerID {
	out := slices.Clone(brokers)
	out[slices.Index(out, from)] = to
	return out
}

func (m *model) move(mp *modelPart, from, to *modelBroker) {
	m.bar(mp, -1)
	mp.brokers, mp.moved = replaced(mp.brokers, from.id, to.id), true
	m.bar(mp, 1)
	at := slices.Index(from.parts, mp)
	from.parts, to.parts = slices.Delete(from.parts, at, at+1), append(to.parts, mp)
	from.count--
	to.count++
	to.room -= from.size
	from.topics[mp.topic]--
	to.topics[mp.topic]++
}

// spreadRacks moves replicas that share a rack without need, of at most limit partitions. It returns false if there
// may be more.
func (m *model) spreadRacks(limit int) bool {
	for _, mp := range m.parts {
		for !mp.fixed && m.spread(mp.brokers) < min(len(mp.brokers), m.racks) {
			from, to := m.betterRack(mp)
			m.move(mp, from, to)
			mp.forRacks = true
		}
		if mp.forRacks {
			if limit--; limit == 0 {
				return false
			}
		}
	}
	return true
}

// betterRack finds the replica on the busiest broker and its new place on the idlest that widen the spread. Two
// replicas must share a rack, and one rack must have none.
func (m *model) betterRack(mp *modelPart) (from, to *modelBroker) {
	inRack := make([]int, m.racks)
	for _, id := range mp.brokers {
		inRack[m.brokers[id].rack]++
	}
	for _, id := range mp.brokers {
		if b := m.brokers[id]; inRack[b.rack] > 1 && (from == nil || b.count > from.count) {
			from = b
		}
	}
	for _, b := range m.sorted {
		if inRack[b.rack] == 0 && (to == nil || b.count < to.count) {
			to = b
		}
	}
	return from, to
}

// evenOnce moves one replica between the two brokers that differ most, among those where one can move.
func (m *model) evenOnce() bool {
	tried := map[[2]*modelBroker]bool{}
	for {
		var from, to *modelBroker
		widest := 1
		for _, f := range m.sorted {
			for _, t := range m.sorted {
				if f.count-t.count > widest && f.mayGive(t) && !tried[[2]*modelBroker{f, t}] {
					from, to, widest = f, t, f.count-t.count
				}
			}
		}
		if from == nil {
			return false
		}
		if mp := m.movable(from, to); mp != nil {
			m.move(mp, from, to)
			return true
		}
		tried[[2]*modelBroker{from, to}] = true
	}
}

// mayGive is false if racks or the disk limit rule out a move.
func (b *modelBroker) mayGive(to *modelBroker) bool {
	return b.barred[to.rack] < len(b.parts) && b.size <= to.room
}

// searchSize is how many of a broker's replicas are compared for one move. The next search goes on from there.
const searchSize = 512

// movable picks the partition that can go from one broker to another, best of the topic that is spread most unevenly
// over the two, and best one that the broker does not lead.
func (m *model) movable(from, to *modelBroker) *modelPart {
	var best *modelPart
	topic := -1 // that skew is of: its partitions mostly follow one another
	var skew, bestSkew int
	for i := range from.parts {
		at := (from.next + i) % len(from.parts)
		if i >= searchSize && best != nil {
			from.next = at
			break
		}
		mp := from.parts[at]
		if mp.topic != topic {
			topic = mp.topic
			skew = from.topics[topic] - to.topics[topic]
		}
		better := best == nil || skew > bestSkew ||
			skew == bestSkew && best.brokers[0] == from.id && mp.brokers[0] != from.id
		if better && !slices.Contains(mp.brokers, to.id) &&
			m.spread(replaced(mp.brokers, from.id, to.id)) >= m.spread(mp.brokers) {
			best, bestSkew = mp, skew
		}
	}
	return best
}

// evenLeaders chooses preferred leaders anew.
func (m *model) evenLeaders() {
	counts := map[api.BrokerID]int{}
	var lists [][]api.BrokerID
	for _, mp := range m.parts {
		counts[mp.brokers[0]]++
		if !mp.fixed {
			lists = append(lists, mp.brokers)
		}
	}
	balanceLeaders(lists, counts, func(id api.BrokerID) bool { return m.brokers[id] != nil })
}

// rebalanced is the model after so many moves of a rebalance. Leaders are evened out if these are all.
func rebalanced(v View, byHand bool, moves int) *model {
	m := newModel(v, byHand)
	if !m.spreadRacks(max(moves, smallCluster+1)) {
		return m
	}
	for range moves {
		if !m.evenOnce() {
			m.evenLeaders()
			break
		}
	}
	return m
}

// holds reports whether a broker has a desired replica of a partition.
func holds(p *metadata.Partition, id api.BrokerID) bool {
	return slices.ContainsFunc(p.Replicas, func(r metadata.Replica) bool { return r.Broker == id })
}

// moves pairs the brokers that lose the partition with those that get it.
func (mp *modelPart) moves() []api.ReplicaMove {
	var out []api.ReplicaMove
	old := metadata.BrokerIDs(mp.p.Replicas)
	var gone []api.BrokerID
	for _, id := range old {
		if !slices.Contains(mp.brokers, id) {
			gone = append(gone, id)
		}
	}
	for _, id := range mp.brokers { // as many as are gone: every move replaces one by one that is not there yet
		if !slices.Contains(old, id) && len(out) < len(gone) {
			out = append(out, api.ReplicaMove{TopicPartition: mp.p.TP(), From: gone[len(out)], To: id})
		}
	}
	return out
}

// change is the assignment that the model has for the partition.
func (mp *modelPart) change() metadata.ReplicaChange {
	c := metadata.ReplicaChange{Group: mp.p.Group, TP: mp.p.TP(), Revision: mp.p.Revision}
	for _, id := range mp.brokers {
		c.Replicas = append(c.Replicas, keep(mp.p, id))
	}
	return c
}

// keep is the broker's present desired replica of the partition, or a fresh one.
func keep(p *metadata.Partition, id api.BrokerID) metadata.Replica {
	for _, r := range p.Replicas {
		if r.Broker == id {
			return r
		}
	}
	return metadata.Replica{Broker: id}
}

// PlanRebalance says what metadata.SetRebalance{On: true, Everything: true} would lead to.
func PlanRebalance(v View) api.RebalancePlan {
	var plan api.RebalancePlan
	for _, mp := range rebalanced(v, true, math.MaxInt).parts {
		plan.Moves = append(plan.Moves, mp.moves()...)
		if mp.brokers[0] != mp.p.Replicas[0].Broker {
			plan.LeaderTransfers++
		}
	}
	return plan
}
