package controller

import (
	"cmp"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// balanceLeaders reorders replica lists so that the numbers of leaders (first replicas) differ by no more than the
// lists make necessary. counts has the present numbers, those of the lists included, and is kept up to date. Only
// brokers that may lead get more.
//
// A broker that leads too much passes a partition to another of its replicas, that one perhaps one of its own to a
// third, and so on to a broker that leads at least two fewer: such a path exists as long as the numbers can get any
// closer.
func balanceLeaders(lists [][]api.BrokerID, counts map[api.BrokerID]int, mayLead func(api.BrokerID) bool) {
	g := leaderGraph{lists: lists, counts: counts, led: map[api.BrokerID][]int{}, open: map[api.BrokerID]bool{}}
	for i, l := range lists {
		g.led[l[0]] = append(g.led[l[0]], i)
		for _, id := range l {
			g.open[id] = mayLead(id)
		}
	}
	for starts := slices.Sorted(maps.Keys(g.open)); len(starts) > 0; {
		start := slices.MaxFunc(starts, func(a, b api.BrokerID) int { return cmp.Compare(counts[a], counts[b]) })
		if !g.relieve(start) {
			starts = slices.DeleteFunc(starts, func(id api.BrokerID) bool { return id == start })
		}
	}
}

// leaderGraph links each broker to the followers of the lists that it leads.
type leaderGraph struct {
	lists  [][]api.BrokerID
	counts map[api.BrokerID]int
	led    map[api.BrokerID][]int // indexes of lists, sorted
	open   map[api.BrokerID]bool  // the brokers that a path may enter
}

// relieve passes leadership along the shortest path from start to a broker that leads at least two fewer. If there is
// none, it closes the brokers that it has reached: later starts lead no more, so their paths would end there too.
func (g *leaderGraph) relieve(start api.BrokerID) bool {
	via := map[api.BrokerID]int{start: -1} // the list by which a broker was reached
	for queue := []api.BrokerID{start}; len(queue) > 0; queue = queue[1:] {
		for _, i := range g.led[queue[0]] {
			for _, to := range g.lists[i][1:] {
				if _, known := via[to]; known || !g.open[to] {
					continue
				}
				via[to], queue = i, append(queue, to)
				if g.counts[to] <= g.counts[start]-2 {
					for to != start {
						to = g.pass(via[to], to)
					}
					return true
				}
			}
		}
	}
	for id := range via {
		g.open[id] = false
	}
	return false
}

// pass makes a broker the leader of list i, and returns the former one.
func (g *leaderGraph) pass(i int, to api.BrokerID) api.BrokerID {
	from := g.lists[i][0]
	promote(g.lists[i], to)
	at, _ := slices.BinarySearch(g.led[from], i)
	g.led[from] = slices.Delete(g.led[from], at, at+1)
	at, _ = slices.BinarySearch(g.led[to], i)
	g.led[to] = slices.Insert(g.led[to], at, i)
	g.counts[from]--
	g.counts[to]++
	return from
}

// promote puts a broker first and keeps the order of the others.
func promote(l []api.BrokerID, id api.BrokerID) {
	i := slices.Index(l, id)
	copy(l[1:i+1], l[:i])
	l[0] = id
}
