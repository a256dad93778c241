package controller

import (
	"cmp"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// eligible lists the brokers that can build a replica now, by ID: alive and not draining.
func (v View) eligible() []*metadata.Broker {
	var out []*metadata.Broker
	for _, b := range v.State.SortedBrokers() {
		if v.Alive[b.ID] && !b.Draining {
			out = append(out, b)
		}
	}
	return out
}

// lastIf ranks a broker behind those for which the condition is false.
func lastIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}

// counts has the desired replicas and the preferred leaders of each broker.
type counts struct {
	replicas, leaders map[api.BrokerID]int
}

func newCounts() counts { return counts{map[api.BrokerID]int{}, map[api.BrokerID]int{}} }

// countsOf reads the counts of the whole cluster from the indexes of s.
func countsOf(s *metadata.State) counts {
	l := counts{make(map[api.BrokerID]int, len(s.Brokers)), make(map[api.BrokerID]int, len(s.Brokers))}
	for id := range s.Brokers {
		c := s.CountsOf(id)
		l.replicas[id], l.leaders[id] = c.Desired, c.Preferred
	}
	return l
}

func (l counts) add(brokers []api.BrokerID) {
	for i, id := range brokers {
		l.replicas[id]++
		if i == 0 {
			l.leaders[id]++
		}
	}
}

func loadOf(topics []*metadata.Topic) counts {
	l := newCounts()
	for _, t := range topics {
		for _, p := range t.Partitions {
			l.add(metadata.BrokerIDs(p.Replicas))
		}
	}
	return l
}

// Place chooses brokers for count new partitions of a topic that has the partitions of existing already (nil: a new
// topic): not draining, in distinct racks as far as there are racks, not full if there is a choice, balanced
// first within the topic and then over all, in replicas and in preferred leaders. CodeInvalidReplicationFactor if there
// are too few brokers. The result is for CreateTopic.Assignment or GrowTopic.Assignment.
//
// If fewer than rf brokers are alive, offline brokers get the remaining replicas. Those must be a minority, so that the
// partition works at once, and none of them is the preferred leader.
//
// Nearly full brokers are avoided too, and busy ones as far as the topic stays evenly spread.
func Place(v View, existing *metadata.Topic, count int32, rf int16) ([][]api.BrokerID, error) {
	brokers := slices.DeleteFunc(v.State.SortedBrokers(), func(b *metadata.Broker) bool { return b.Draining })
	if rf < 1 || int(rf) > len(brokers) {
		return nil, api.Errorf(api.CodeInvalidReplicationFactor,
			"a replication factor of %d is not possible: %d brokers are registered and not draining", rf, len(brokers))
	}
	if alive, needed := len(v.eligible()), metadata.Majority(int(rf)); alive < needed {
		return nil, api.Errorf(api.CodeInvalidReplicationFactor,
			"a replication factor of %d is not possible: %d brokers are alive and not draining, and a majority needs %d",
			rf, alive, needed)
	}
	p := placer{View: v, brokers: brokers, all: countsOf(v.State.Indexed()), topic: newCounts(),
		pairs: map[[2]api.BrokerID]int{}}
	if existing != nil {
		p.topic = loadOf([]*metadata.Topic{existing})
	}
	out := make([][]api.BrokerID, count)
	for i := range out {
		out[i] = p.place(int(rf))
	}
	balanceLeaders(out, p.topic.leaders, func(id api.BrokerID) bool { return v.Alive[id] })
	return out, nil
}

// placer places partition after partition.
type placer struct {
	View
	brokers    []*metadata.Broker
	all, topic counts
	pairs      map[[2]api.BrokerID]int // how often two brokers got the same partition, so that not always the same two do
}

func (p *placer) place(rf int) []api.BrokerID {
	var chosen []*metadata.Broker
	for range rf {
		chosen = append(chosen, p.next(chosen))
	}
	// The leader is the live one of them that leads least.
	first := slices.MinFunc(chosen, func(a, b *metadata.Broker) int {
		return cmp.Or(lastIf(!p.Alive[a.ID])-lastIf(!p.Alive[b.ID]),
			cmp.Compare(p.topic.leaders[a.ID], p.topic.leaders[b.ID]),
			lastIf(p.Usage[a.ID].Busy)-lastIf(p.Usage[b.ID].Busy),
			cmp.Compare(p.all.leaders[a.ID], p.all.leaders[b.ID]),
			slices.Index(chosen, a)-slices.Index(chosen, b))
	})
	ids := []api.BrokerID{first.ID}
	for _, b := range chosen {
		if b != first {
			ids = append(ids, b.ID)
		}
		for _, o := range chosen {
			p.pairs[[2]api.BrokerID{b.ID, o.ID}]++
		}
	}
	p.all.add(ids)
	p.topic.add(ids)
	return ids
}

// next is the best broker to add to those chosen.
func (p *placer) next(chosen []*metadata.Broker) *metadata.Broker {
	var best *metadata.Broker
	var bestRank [8]int
	for _, b := range p.brokers {
		if slices.Contains(chosen, b) {
			continue
		}
		u := p.Usage[b.ID]
		rank := [8]int{lastIf(!p.Alive[b.ID]), 0, lastIf(p.Full[b.ID]), lastIf(u.NearlyFull), p.topic.replicas[b.ID],
			lastIf(u.Busy), p.all.replicas[b.ID], 0}
		for _, c := range chosen {
			if c.Rack == b.Rack {
				rank[1]++
			}
			rank[7] += p.pairs[[2]api.BrokerID{b.ID, c.ID}]
		}
		if best == nil || slices.Compare(rank[:], bestRank[:]) < 0 {
			best, bestRank = b, rank
		}
	}
	return best
}
