package health

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// linkGraph has the other ends of each broker's failed links.
type linkGraph map[api.BrokerID]map[api.BrokerID]bool

func (g linkGraph) add(from, to api.BrokerID) {
	if g[from] == nil {
		g[from] = map[api.BrokerID]bool{}
	}
	g[from][to] = true
}

func (g linkGraph) remove(id api.BrokerID) {
	for peer := range g[id] {
		delete(g[peer], id)
		if len(g[peer]) == 0 {
			delete(g, peer)
		}
	}
	delete(g, id)
}

// chooseEnds returns few brokers without which all others reach one another. Brokers that have the same reports get
// the same result. It is the smallest such set wherever a minority of up to five brokers suffices.
func chooseEnds(reports []*Report) (chosen []api.BrokerID) {
	candidates := map[api.BrokerID]*Report{}
	for _, r := range reports {
		if !r.Aside || r.Fault <= FailedLink { // the others are unavailable in any case
			candidates[r.Broker] = r
		}
	}
	g := linkGraph{}
	for id, r := range candidates {
		for _, l := range r.FailedLinks {
			if candidates[l.Peer] != nil {
				g.add(id, l.Peer)
				g.add(l.Peer, id)
			}
		}
	}
	for len(g) > 0 {
		var best api.BrokerID
		var bestRank []int
		for id := range g {
			if rank := g.rank(candidates[id]); slices.Compare(rank, bestRank) > 0 {
				best, bestRank = id, rank
			}
		}
		chosen = append(chosen, best)
		g.remove(best)
	}
	return chosen
}

// rank is greater for a better choice. A broker that is starting has no clients to lose. A broker that is the only one
// which another cannot reach belongs to a smallest set. Among equals, the one that is aside already stays aside.
func (g linkGraph) rank(r *Report) []int {
	freesPeer := false
	for peer := range g[r.Broker] {
		freesPeer = freesPeer || len(g[peer]) == 1
	}
	return []int{oneIf(r.Starting), oneIf(freesPeer), len(g[r.Broker]), oneIf(r.Aside), int(r.Broker)}
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}
