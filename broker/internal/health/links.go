package health

import (
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// One end of a failed link is to blame if other brokers have had trouble with it for blameMargin longer than with the
// other end. It takes the place of an end that is aside already only with reblameMargin.
const (
	blameMargin   = step
	reblameMargin = 5 * time.Second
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

// failedLinks returns the failed links between the brokers that could serve, and the reports of those brokers.
func failedLinks(reports []*Report) (linkGraph, View) {
	candidates := View{}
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
	return g, candidates
}

// blamed returns the brokers that have given more trouble than the other ends of all their failed links. The links of
// a broker that loses packets or lacks CPU fail one at a time, but all of them are late. Only brokers without a failed
// link are asked, so both ends have the same evidence.
func (g linkGraph) blamed(reports View) map[api.BrokerID]bool {
	trouble := map[api.BrokerID]time.Duration{}
	for id, r := range reports {
		if g[id] != nil {
			continue
		}
		for _, l := range r.Troubles {
			trouble[l.Peer] += l.For
		}
	}
	blamed := map[api.BrokerID]bool{}
	for id, peers := range g {
		blamed[id] = true
		for peer := range peers {
			margin := blameMargin
			if reports[peer].Aside && !reports[id].Aside {
				margin = reblameMargin
			}
			blamed[id] = blamed[id] && trouble[id] >= trouble[peer]+margin
		}
	}
	return blamed
}

// chooseEnds returns few brokers without which all others reach one another. Brokers that have the same reports get
// the same result. It is the smallest such set wherever a minority of up to five brokers suffices.
func chooseEnds(reports []*Report) (chosen []api.BrokerID) {
	g, candidates := failedLinks(reports)
	blamed := g.blamed(candidates)
	for len(g) > 0 {
		var best api.BrokerID
		var bestRank []int
		for id := range g {
			if rank := g.rank(candidates[id], blamed[id]); slices.Compare(rank, bestRank) > 0 {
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
func (g linkGraph) rank(r *Report, blamed bool) []int {
	freesPeer := false
	for peer := range g[r.Broker] {
		freesPeer = freesPeer || len(g[peer]) == 1
	}
	return []int{oneIf(r.Starting), oneIf(freesPeer), len(g[r.Broker]), oneIf(blamed), oneIf(r.Aside), int(r.Broker)}
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}
