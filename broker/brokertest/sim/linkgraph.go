package sim

import (
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"time"
)

// linkGraph says which links between some brokers have failed. Brokers are numbered by their roles, from 0.
type linkGraph struct {
	brokers int
	failed  [][2]int // from and to
}

// parseLinks reads what String writes.
func parseLinks(brokers int, text string) linkGraph {
	g := linkGraph{brokers: brokers}
	for _, l := range strings.Fields(text) {
		g.failed = append(g.failed, [2]int{int(l[0] - 'a'), int(l[2] - 'a')})
	}
	return g
}

func (g linkGraph) String() string {
	var links []string
	for _, l := range g.failed {
		links = append(links, fmt.Sprintf("%c>%c", 'a'+l[0], 'a'+l[1]))
	}
	slices.Sort(links)
	return strings.Join(slices.Compact(links), " ")
}

// linkCombinations are all combinations of failed links among three brokers. Of two that differ only by an exchange of
// b and c, one is left out: a is the controller, and all brokers lead partitions and coordinators alike.
func linkCombinations() (all []linkGraph) {
	links, exchange := parseLinks(3, "a>b b>a a>c c>a b>c c>b").failed, strings.NewReplacer("b", "c", "c", "b")
	for set := 1; set < 1<<len(links); set++ {
		g := linkGraph{brokers: 3}
		for i, l := range links {
			if set&(1<<i) != 0 {
				g.failed = append(g.failed, l)
			}
		}
		if g.String() <= parseLinks(3, exchange.Replace(g.String())).String() {
			all = append(all, g)
		}
	}
	return all
}

// connected reports whether no link has failed within a set of brokers, given as bits.
func (g linkGraph) connected(set uint) bool {
	return !slices.ContainsFunc(g.failed, func(l [2]int) bool { return set&(1<<l[0]) != 0 && set&(1<<l[1]) != 0 })
}

// hasMajority reports whether more than half of a set of brokers are connected with each other.
func (g linkGraph) hasMajority(set uint) bool {
	for subset := range set + 1 {
		if subset&^set == 0 && 2*bits.OnesCount(subset) > bits.OnesCount(set) && g.connected(subset) {
			return true
		}
	}
	return false
}

// isolated reports whether each link of a broker has failed in at least one direction.
func (g linkGraph) isolated(broker int) bool {
	for other := range g.brokers {
		if other != broker && g.connected(1<<broker|1<<other) {
			return false
		}
	}
	return true
}

// suspects are the brokers that all failed links have in common, or else the ends of all of them.
func (g linkGraph) suspects() []int {
	var common, ends []int
	for broker := range g.brokers {
		if g.connected(^(uint(1) << broker)) {
			common = append(common, broker)
		}
		if slices.ContainsFunc(g.failed, func(l [2]int) bool { return l[0] == broker || l[1] == broker }) {
			ends = append(ends, broker)
		}
	}
	if len(common) > 0 {
		return common
	}
	return ends
}

// cutOff reports whether all links of a broker have failed in both directions.
func (g linkGraph) cutOff(broker int) bool {
	n := 0
	for _, l := range g.failed {
		if l[0] == broker || l[1] == broker {
			n++
		}
	}
	return n == 2*(g.brokers-1)
}

// strandsPartition reports whether two brokers may be set aside that both cannot reach some third one. A partition on
// these three has a majority, but no leader that all brokers in service reach. Requests are not relayed, so the clients
// of the third broker wait.
func (g linkGraph) strandsPartition() bool {
	all, strands := uint(1)<<g.brokers-1, false
	for x := range g.brokers {
		if g.connected(all &^ (1 << x)) {
			return false
		}
		for y := range x {
			suffice := g.connected(all &^ (1<<x | 1<<y))
			for z := range g.brokers {
				strands = strands || suffice && !g.connected(1<<x|1<<z) && !g.connected(1<<y|1<<z)
			}
		}
	}
	return strands
}

// limit is the longest wait of a client. It is 0 if the metadata group, or a partition with three replicas, may lack a
// connected majority, and where the brokers do not handle the fault: see strandsPartition.
func (g linkGraph) limit() time.Duration {
	if g.strandsPartition() {
		return 0
	}
	all := uint(1)<<g.brokers - 1
	for set := range all + 1 {
		if (set == all || bits.OnesCount(set) == 3) && !g.hasMajority(set) {
			return 0
		}
	}
	for broker := range g.brokers {
		if g.cutOff(broker) && g.connected(all&^(1<<broker)) {
			return sickBrokerLimit
		}
	}
	return failedLinkLimit
}
