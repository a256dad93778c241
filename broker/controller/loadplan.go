package controller

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/dustin/go-humanize"

	"github.com/flotilla-log/flotilla/broker/metadata"
)

// A plan for load is a series of trades between brokers. Each lowers a potential, so steady load leads to no cycle:
// a trade for disk use lowers the bytes above the brokers' disk limits, and a trade for traffic adds no such bytes and
// lowers the sum of the squares of the brokers' traffic in every term.
//
// A trade for traffic never makes the counts of replicas or leaders less even, so a rebalance has nothing to undo. One
// for disk use may, and a rebalance respects the disk limits. Leadership moves by a change of the preferred leader.

// The reasons that Config.Moved gets.
const (
	LeaderForTraffic  = "leader_traffic"
	ReplicaForTraffic = "replica_traffic"
	ReplicaForDisk    = "replica_disk"
)

const (
	// maxLoadMoves is the number of changes after which a plan takes no more trades.
	maxLoadMoves = 64
	// offers is how many partitions of each side are paired in the search for a trade.
	offers = 12
	// maxPartners is how many brokers that could trade with an overloaded one are tried.
	maxPartners = 8
)

type loadMove struct {
	change      metadata.ReplicaChange
	reason, why string
}

// role is what changes hands: leadership, a replica, or both.
type role struct{ leader, replica bool }

func (r role) traffic(p *loadPart) (sum rate) {
	if p != nil && r.replica {
		sum = p.in
	}
	if p != nil && r.leader {
		sum = sum.plus(p.out)
	}
	return sum
}

func (r role) size(p *loadPart) int64 {
	if p == nil || !r.replica {
		return 0
	}
	return p.size
}

func (r role) parts(n *loadBroker) []*loadPart {
	if r.leader {
		return n.led
	}
	return n.followed
}

// trade gives a role in one partition to another broker.
type trade struct {
	role
	from, to *loadBroker
	give     *loadPart
	exchange
}

// exchange is the same role in take, which the giver gets from via. That is the receiver, or for leadership a third
// broker, which gets relay from the receiver. Without take, nothing comes back.
type exchange struct {
	via         *loadBroker
	take, relay *loadPart
}

func (t trade) netSize() int64  { return t.size(t.give) - t.size(t.take) }
func (t trade) copied() float64 { return float64(t.size(t.give) + t.size(t.take)) }

func (t trade) keepsCounts() bool {
	return t.take != nil ||
		(!t.leader || t.from.leaders > t.to.leaders) && (!t.replica || t.from.replicas > t.to.replicas)
}

// goal is one way of relieving brokers.
type goal struct {
	reason string
	roles  []role
	// level orders brokers, and weight partitions.
	level  func(*loadBroker) float64
	weight func(role, *loadPart) float64
	// most is the largest net weight that one broker may give another; none unless it is positive.
	most func(from, to *loadBroker) float64
	// score is positive for a trade that is worth making.
	score    func(trade) float64
	describe func(*loadBroker) string
}

// plan relieves disks first. Replicas move for traffic only when no change of leaders helps.
func (m *loadModel) plan() []loadMove {
	replicas := []role{{replica: true}, {leader: true, replica: true}}
	for _, g := range []goal{
		diskGoal(replicas), m.trafficGoal(LeaderForTraffic, role{leader: true}),
		m.trafficGoal(ReplicaForTraffic, replicas...),
	} {
		if m.pursue(g); len(m.moves) > 0 {
			break
		}
	}
	return m.moves
}

func diskGoal(roles []role) goal {
	return goal{
		reason: ReplicaForDisk, roles: roles, level: (*loadBroker).fill, score: diskScore,
		weight: func(_ role, p *loadPart) float64 { return float64(p.size) },
		most: func(from, to *loadBroker) float64 {
			if !from.nearlyFull || from.room() >= 0 || to.usage.DiskLimit == 0 {
				return 0
			}
			return float64(to.room())
		},
		describe: func(n *loadBroker) string { return fmt.Sprintf("%.0f%% of its disk in use", 100*n.fill()) },
	}
}

// diskScore favours much relief for little copying, and then even counts.
func diskScore(t trade) float64 {
	if t.netSize() <= t.from.stored/int64(4*t.from.replicas) {
		return 0
	}
	relief := float64(min(t.netSize(), -t.from.room()))
	if !t.keepsCounts() {
		relief /= 2
	}
	return relief * relief / t.copied()
}

func (m *loadModel) trafficGoal(reason string, roles ...role) goal {
	return goal{
		reason: reason, roles: roles, score: trafficScore,
		level:  func(n *loadBroker) float64 { return n.traffic[mediumTerm] },
		weight: func(r role, p *loadPart) float64 { return r.traffic(p)[mediumTerm] },
		most: func(from, to *loadBroker) float64 {
			gap := from.traffic[mediumTerm] - to.traffic[mediumTerm]
			if !from.busy || m.relieved(from) || gap < m.margin(mediumTerm)/2 {
				return 0
			}
			return gap * 2 / 3 // with more, as with a dominant partition, the brokers would mostly change places
		},
		describe: func(n *loadBroker) string { return humanize.IBytes(uint64(max(0, n.traffic[mediumTerm]))) + "/s" },
	}
}

// trafficScore is the fall of the potential. It is halved if a third broker takes part, or if the copies equal a day
// of the traffic that moves.
func trafficScore(t trade) float64 {
	net, gap := t.traffic(t.give).minus(t.traffic(t.take)), t.from.traffic.minus(t.to.traffic)
	// Neither a partition with little traffic nor a swap of similar ones is worth the interruption.
	least := max(t.from.traffic[mediumTerm]/float64(t.from.replicas), t.traffic(t.give)[mediumTerm]) / 4
	if !t.keepsCounts() || net[mediumTerm] < least {
		return 0
	}
	var fall rate
	passed := t.traffic(cmp.Or(t.relay, t.take)).minus(t.traffic(t.take)) // on to a third broker
	for term := range terms {
		fall[term] = net[term]*(gap[term]-net[term]) +
			passed[term]*(t.to.traffic[term]+net[term]-t.via.traffic[term]-passed[term])
		if net[term] <= 0 || fall[term] <= net[term]*net[term]/2 { // noise could reverse a smaller fall
			return 0
		}
	}
	const day = 24 * 3600
	cost := 1 + t.copied()/(day*net[mediumTerm])
	if t.relay != nil {
		cost++
	}
	return fall[mediumTerm] / cost
}

// pursue makes trades for the most loaded broker that still finds one.
func (m *loadModel) pursue(g goal) {
	for _, n := range m.brokers {
		for _, r := range g.roles {
			slices.SortFunc(r.parts(n), func(a, b *loadPart) int {
				return cmp.Or(cmp.Compare(g.weight(r, a), g.weight(r, b)), cmp.Compare(a.size, b.size))
			})
		}
	}
	byLevel := func(a, b *loadBroker) int { return cmp.Compare(g.level(a), g.level(b)) }
	for open := slices.Clone(m.brokers); len(open) > 0 && len(m.moves) < maxLoadMoves; {
		slices.SortStableFunc(m.brokers, byLevel)
		from := slices.MaxFunc(open, byLevel)
		t, ok := m.findTrade(g, from)
		if !ok {
			open = slices.DeleteFunc(open, func(n *loadBroker) bool { return n == from })
			continue
		}
		why := fmt.Sprintf("broker %d has %s and broker %d has %s", from.id, g.describe(from), t.to.id, g.describe(t.to))
		m.transfer(t.role, t.give, from, t.to, g.reason, why)
		why = "in exchange for " + t.give.String()
		if t.relay != nil {
			m.transfer(t.role, t.relay, t.to, t.via, g.reason, why)
		}
		if t.take != nil {
			m.transfer(t.role, t.take, t.via, from, g.reason, why)
		}
	}
}

// findTrade returns the best trade with one of the least loaded brokers.
func (m *loadModel) findTrade(g goal, from *loadBroker) (best trade, found bool) {
	partners, bestScore := 0, 0.0
	for _, to := range m.brokers {
		if g.most(from, to) <= 0 {
			continue
		}
		var trades []trade
		for _, r := range g.roles {
			trades = append(trades, m.trades(g, r, from, to)...)
		}
		for _, t := range trades {
			if score := g.score(t); score > bestScore {
				best, bestScore, found = t, score, true
			}
		}
		if partners += min(1, len(trades)); partners == maxPartners {
			break
		}
	}
	return best, found
}

// trades pairs the partitions of from that are nearest to the permitted weight with the lightest of to.
func (m *loadModel) trades(g goal, r role, from, to *loadBroker) (out []trade) {
	most, own := g.most(from, to), r.parts(from)
	split, _ := slices.BinarySearchFunc(own, most, func(p *loadPart, w float64) int {
		return cmp.Compare(g.weight(r, p), w)
	})
	gives := append(m.offer(r, slices.Backward(own[:split]), from, to), m.offer(r, slices.All(own[split:]), from, to)...)
	if len(gives) == 0 {
		return nil
	}
	for _, e := range m.exchanges(r, from, to) {
		for _, give := range gives {
			t, net := trade{r, from, to, give, e}, g.weight(r, give)
			if e.take != nil {
				net -= g.weight(r, cmp.Or(e.relay, e.take))
			}
			if net <= most && t.netSize() <= max(0, to.room()) && -t.netSize() <= max(0, from.room()) {
				out = append(out, t)
			}
		}
	}
	return out
}

// exchanges lists what from may get back. Leadership can also go round three brokers, because to may lead no light
// partition that from follows.
func (m *loadModel) exchanges(r role, from, to *loadBroker) []exchange {
	out := []exchange{{via: to}}
	if !r.replica || m.copies+2 <= m.limits.MaxMoving {
		for _, take := range m.offer(r, slices.All(r.parts(to)), to, from) {
			out = append(out, exchange{via: to, take: take})
		}
	}
	if r.replica {
		return out
	}
	tried := map[*loadBroker]bool{from: true}
	for _, relay := range to.led[:min(len(to.led), maxLoadMoves)] {
		for _, follower := range relay.Replicas[1:] {
			via := m.byID[follower.Broker]
			if relay.moved || tried[via] || m.Full[via.id] || len(tried) > maxPartners {
				continue
			}
			tried[via] = true
			if takes := m.offer(r, slices.All(via.led), via, from); len(takes) > 0 {
				out = append(out, exchange{via, takes[0], relay})
			}
		}
	}
	return out
}

// offer returns the first partitions in which a role may go from one broker to another.
func (m *loadModel) offer(r role, parts iter.Seq2[int, *loadPart], from, to *loadBroker) (out []*loadPart) {
	if m.Full[to.id] || r.replica &&
		(m.copies >= m.limits.MaxMoving || m.limits.MaxBuilding > 0 && to.building >= m.limits.MaxBuilding) {
		return nil
	}
	seen := 0
	for _, p := range parts {
		if !p.moved && (r.replica && m.mayReceive(p, from, to) || !r.replica && holds(p.Partition, to.id)) {
			out = append(out, p)
		}
		if seen++; len(out) == offers || seen == searchSize {
			break
		}
	}
	return out
}

// transfer adds one side of a trade to the plan.
func (m *loadModel) transfer(r role, p *loadPart, from, to *loadBroker, reason, why string) {
	next := modelPart{p: p.Partition, brokers: metadata.BrokerIDs(p.Replicas)}
	if r.replica {
		next.brokers = replaced(next.brokers, from.id, to.id)
		from.replicas, to.replicas = from.replicas-1, to.replicas+1
		from.stored, to.stored = from.stored-p.size, to.stored+p.size
		to.building++
		m.copies++
	}
	if r.leader {
		promote(next.brokers, to.id)
		from.leaders, to.leaders = from.leaders-1, to.leaders+1
	}
	from.traffic, to.traffic = from.traffic.minus(r.traffic(p)), to.traffic.plus(r.traffic(p))
	p.moved = true
	m.moves = append(m.moves, loadMove{next.change(), reason, why})
}
