package controller

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/membership"
)

// View is all that the planner looks at.
type View struct {
	State *metadata.State
	Alive map[api.BrokerID]bool // by gossip
	Full  map[api.BrokerID]bool // by gossip: these have no space
	Now   time.Time
	// Usage has the brokers whose load is known.
	Usage map[api.BrokerID]Usage
}

// NewView puts together what the planner sees. A member of the gossip counts as alive if it is the incarnation that is
// registered.
func NewView(s *metadata.State, members []membership.Member, now time.Time) View {
	v := View{State: s, Alive: map[api.BrokerID]bool{}, Full: map[api.BrokerID]bool{}, Now: now}
	for _, m := range members {
		b := s.Brokers[api.BrokerID(m.ID)]
		if m.State == membership.Alive && b != nil && b.Incarnation == m.Incarnation && !s.IsLost(b.Member()) {
			v.Alive[b.ID], v.Full[b.ID] = true, m.Full
		}
	}
	return v
}

// Limits bound what a plan does.
type Limits struct {
	// MaxMoving is the number of partitions that may move at once. A partition is moving while its voters are not those
	// desired.
	MaxMoving int
	// MaxBuilding is the number of replicas that may be built on one broker at once, of all that move; 0: as many as
	// MaxMoving. Where several replicas come to one broker, that is the broker which their traffic may slow down.
	MaxBuilding int
	// ReplaceAfter is how long a broker may be away before its replicas are rebuilt elsewhere; negative: never.
	ReplaceAfter time.Duration
}

// Plan is what the controller does next. Applying it and planning again, on and on, ends in an empty plan.
type Plan struct {
	Changes []metadata.ReplicaChange
	// Reasons says why, a line for each of Changes.
	Reasons []string
	// Blocked says, in plain words, what ought to be done and cannot be.
	Blocked []api.PartitionProblem
	// Balanced: State.Rebalance is set and nothing is left to do for it.
	Balanced bool
}

// MakePlan plans the next steps, the most urgent first: leadership off draining brokers; replicas whose files are lost
// or damaged; replicas on brokers that stayed away; replicas on draining brokers; reassignments that operators asked
// for; and, if it is asked for, the rebalance. Nothing is planned while fewer than a majority of the brokers is alive:
// then it is more likely this broker that is cut off.
//
// MakePlan visits all partitions. The Controller plans from what has changed.
func MakePlan(v View, lim Limits) Plan {
	p := newPlanner(v, lim)
	return p.run(sortedPartitions(p.State), &schedule{})
}

func sortedPartitions(s *metadata.State) []*metadata.Partition {
	parts := make([]*metadata.Partition, 0, s.PartitionCount())
	for _, t := range s.AllTopics() {
		parts = append(parts, t.Partitions...)
	}
	return parts
}

func newPlanner(v View, lim Limits) *planner {
	v.State = v.State.Indexed()
	return &planner{View: v, lim: lim, load: countsOf(v.State), targets: v.eligible(), slots: lim.MaxMoving,
		building: map[api.BrokerID]int{}, changed: map[api.TopicPartition]bool{}}
}

// run plans for the given partitions, which include all that move. Without a schedule it plans no rebalance.
func (p *planner) run(parts []*metadata.Partition, s *schedule) Plan {
	if !p.majority(p.load) {
		return p.plan
	}
	for _, part := range parts {
		if part.Moving() && p.hasQuorum(part) { // others do not move, and nobody need wait for them
			p.slots--
			p.countBuilds(part)
		}
		p.inspect(part)
	}
	p.repairAll()
	p.reassignAll(parts)
	if s != nil {
		p.rebalance(s)
	}
	return p.plan
}

// countBuilds counts the replicas of a moving partition that have no vote yet, but for those that are to be replaced
// themselves.
func (p *planner) countBuilds(part *metadata.Partition) {
	for _, r := range part.Replicas {
		if _, _, bad := p.fault(part, r); !bad && !slices.Contains(part.Voters, r) {
			p.building[r.Broker]++
		}
	}
}

// mayBuild says whether a broker may begin to build one more replica.
func (p *planner) mayBuild(id api.BrokerID) bool {
	return p.lim.MaxBuilding <= 0 || p.building[id] < p.lim.MaxBuilding
}

// majority says that most brokers are alive. A broker that is away and is to have no replicas does not count: a machine
// that was lost for good stays registered until somebody decommissions it.
func (v View) majority(l counts) bool {
	alive, missing := 0, 0
	for id, b := range v.State.Brokers {
		switch {
		case v.Alive[id]:
			alive++
		case v.State.IsLost(b.Member()): // the operator has said that it is not merely cut off
		case b.AwaySinceMs == 0 || l.replicas[id] > 0:
			missing++
		}
	}
	return alive > missing
}

// planner makes one plan.
type planner struct {
	View
	lim      Limits
	load     counts
	targets  []*metadata.Broker   // the eligible brokers
	slots    int                  // how many more partitions may begin to move
	building map[api.BrokerID]int // replicas that brokers are building
	broken   []repair
	changed  map[api.TopicPartition]bool // partitions that the plan has a change for
	plan     Plan
}

// urgency orders repairs.
type urgency int

const (
	lostFiles urgency = iota
	stayedAway
	draining
	urgencies
)

// repair is a partition of which some desired replicas must be replaced.
type repair struct {
	p       *metadata.Partition
	urgency urgency
	why     map[string]string // by server ID
}

// fault says what is wrong with a desired replica, if anything.
func (p *planner) fault(part *metadata.Partition, r metadata.Replica) (urgency, string, bool) {
	b := p.State.Brokers[r.Broker]
	switch {
	case b == nil:
		return stayedAway, fmt.Sprintf("broker %d is not known", r.Broker), true
	case p.gone(b):
		return stayedAway, fmt.Sprintf("broker %d stayed offline", b.ID), true
	case !p.Alive[b.ID] && b.Draining && b.AwaySinceMs != 0: // it is not to come back, so there is nothing to wait for
		return stayedAway, fmt.Sprintf("broker %d is decommissioned and offline", b.ID), true
	case !p.Alive[b.ID]:
		return 0, "", false // wait
	case part.IsQuarantined(r.ServerID):
		return lostFiles, fmt.Sprintf("replica %s is corrupt", r.ServerID), true
	case incarnation(r) != b.Incarnation:
		return lostFiles, fmt.Sprintf("broker %d lost its disk", b.ID), true
	case b.Draining:
		return draining, fmt.Sprintf("broker %d is draining", b.ID), true
	}
	return 0, "", false
}

func incarnation(r metadata.Replica) string {
	_, inc, _, _ := metadata.ParseServerID(r.ServerID)
	return inc
}

// gone says that a broker was away for so long that its replicas are rebuilt.
func (p *planner) gone(b *metadata.Broker) bool {
	return goneFor(p.View, b, p.lim.ReplaceAfter)
}

func goneFor(v View, b *metadata.Broker, limit time.Duration) bool {
	return !v.Alive[b.ID] && b.AwaySinceMs != 0 && limit >= 0 && v.Now.Sub(time.UnixMilli(b.AwaySinceMs)) >= limit
}

func (p *planner) inspect(part *metadata.Partition) {
	r := repair{p: part, urgency: urgencies, why: map[string]string{}}
	for _, replica := range part.Replicas {
		if u, why, bad := p.fault(part, replica); bad {
			r.urgency, r.why[replica.ServerID] = min(r.urgency, u), why
		} else if p.stuck(part, replica) {
			r.urgency, r.why[replica.ServerID] = min(r.urgency, stayedAway), fmt.Sprintf("broker %d is full", replica.Broker)
		}
	}
	if r.urgency < urgencies {
		p.broken = append(p.broken, r)
	}
}

// stuck says that a repair waits for a replica on a full broker, and that another broker could build it. Moves that
// only balance, and those that an operator has asked for, wait for space.
func (p *planner) stuck(part *metadata.Partition, r metadata.Replica) bool {
	if slices.Contains(part.Voters, r) || part.Reassignment != nil || !p.spaceElsewhere(part.Replicas, r.Broker) {
		return false
	}
	return len(part.Voters) < len(part.Replicas) || slices.ContainsFunc(part.Known(), func(o metadata.Replica) bool {
		_, _, bad := p.fault(part, o)
		return bad
	})
}

// spaceElsewhere says that a broker is full, and that one which has none of the replicas is not.
func (p *planner) spaceElsewhere(replicas []metadata.Replica, id api.BrokerID) bool {
	return p.Full[id] && slices.ContainsFunc(p.targets, func(b *metadata.Broker) bool {
		return !p.Full[b.ID] && !slices.Contains(metadata.BrokerIDs(replicas), b.ID)
	})
}

func (p *planner) repairAll() {
	for u := lostFiles; u < urgencies; u++ {
		for _, r := range p.broken {
			if r.urgency == u {
				p.repair(r)
			}
		}
	}
}

// repair replaces the faulty replicas of one partition, if that is possible now.
func (p *planner) repair(r repair) {
	if !p.hasQuorum(r.p) {
		p.block(r.p, "no quorum of its replicas is alive and intact, so none can be replaced")
		return
	}
	if r.p.Reassignment != nil && !r.p.Begun() && p.reassign(r.p) {
		return // where the operator wants it, and not where the planner would
	}
	if p.slots <= 0 && !r.p.Moving() {
		p.leadElsewhere(r)
		return
	}
	next, why, ok := p.substitute(r)
	if !ok {
		p.leadElsewhere(r)
		return
	}
	p.choosePreferred(r.p, next)
	if !r.p.Moving() {
		p.slots--
	}
	p.change(r.p, next, why)
}

// hasQuorum says whether the partition's Raft group can change its configuration.
func (v View) hasQuorum(part *metadata.Partition) bool {
	good := 0
	for _, r := range part.Voters {
		b := v.State.Brokers[r.Broker]
		if b != nil && v.Alive[r.Broker] && b.Incarnation == incarnation(r) && !part.IsQuarantined(r.ServerID) {
			good++
		}
	}
	return 2*good > len(part.Voters)
}

// substitute returns the desired replicas with the faulty ones replaced. A replica gets a fresh one on the same broker,
// if that broker is there to stay and is not full; else one on another broker, which may still have files of the
// partition. ok is false if nothing can be replaced, or if the brokers concerned build as many replicas as they may.
func (p *planner) substitute(r repair) (next []metadata.Replica, why string, ok bool) {
	next = slices.Clone(r.p.Replicas)
	for i, old := range r.p.Replicas {
		reason, bad := r.why[old.ServerID]
		if !bad {
			continue
		}
		b := p.State.Brokers[old.Broker]
		if p.canLead(old.Broker) && !p.spaceElsewhere(next, b.ID) {
			if p.mayBuild(b.ID) && !p.stuck(r.p, old) { // else another replica of the partition has taken the space
				p.building[b.ID]++
				next[i] = metadata.Replica{Broker: b.ID}
				why, ok = join(why, fmt.Sprintf("%s: fresh replica there", reason)), true
			}
			continue
		}
		to := p.bestFor(next, i)
		if to == nil {
			p.block(r.p, fmt.Sprintf("%s, and there is no other broker for its replica", reason))
			continue
		}
		r, there := p.present(r.p, to.ID)
		if !there {
			if !p.mayBuild(to.ID) {
				continue
			}
			p.building[to.ID]++
		}
		next[i] = r
		p.load.replicas[old.Broker]--
		p.load.replicas[to.ID]++
		why, ok = join(why, fmt.Sprintf("%s: to broker %d", reason, to.ID)), true
	}
	return next, why, ok
}

func join(a, b string) string {
	if a == "" {
		return b
	}
	return a + "; " + b
}

// bestFor picks the broker for replica i of a partition: one with space, in a rack that the others do not use, not
// nearly full, with the fewest replicas.
func (p *planner) bestFor(replicas []metadata.Replica, i int) *metadata.Broker {
	var best *metadata.Broker
	var bestRank [4]int
	var racks []string // of the other replicas
	for j, r := range replicas {
		if o := p.State.Brokers[r.Broker]; j != i && o != nil {
			racks = append(racks, o.Rack)
		}
	}
	for _, b := range p.targets {
		if slices.ContainsFunc(replicas, func(r metadata.Replica) bool { return r.Broker == b.ID }) {
			continue
		}
		rank := [4]int{lastIf(p.Full[b.ID]), 0, lastIf(p.Usage[b.ID].NearlyFull), p.load.replicas[b.ID]}
		for _, rack := range racks {
			if rack == b.Rack {
				rank[1]++
			}
		}
		if best == nil || slices.Compare(rank[:], bestRank[:]) < 0 {
			best, bestRank = b, rank
		}
	}
	return best
}

// choosePreferred makes sure that the preferred leader is a replica that stays. A preferred leader that only gets a
// fresh replica on the same broker remains the preferred one.
func (p *planner) choosePreferred(part *metadata.Partition, next []metadata.Replica) {
	if next[0].Broker == part.Replicas[0].Broker && p.canLead(next[0].Broker) {
		return
	}
	best := -1
	for i, r := range next {
		if r.ServerID == "" || !p.canLead(r.Broker) {
			continue
		}
		if best < 0 || p.load.leaders[r.Broker] < p.load.leaders[next[best].Broker] {
			best = i
		}
	}
	if best <= 0 {
		return
	}
	p.load.leaders[part.Replicas[0].Broker]--
	p.load.leaders[next[best].Broker]++
	r := next[best]
	copy(next[1:best+1], next[:best])
	next[0] = r
}

func (p *planner) canLead(id api.BrokerID) bool {
	b := p.State.Brokers[id]
	return b != nil && p.Alive[id] && !b.Draining
}

// leadElsewhere takes at least the leadership from a draining broker while its replica has to wait. It moves no data.
func (p *planner) leadElsewhere(r repair) {
	first := r.p.Replicas[0]
	b := p.State.Brokers[first.Broker]
	if b == nil || !b.Draining || r.p.Moving() {
		return
	}
	next := slices.Clone(r.p.Replicas)
	p.choosePreferred(r.p, next)
	if next[0] != first {
		p.change(r.p, next, fmt.Sprintf("broker %d is draining: broker %d leads", first.Broker, next[0].Broker))
	}
}

func (p *planner) change(part *metadata.Partition, next []metadata.Replica, why string) {
	p.plan.Changes = append(p.plan.Changes,
		metadata.ReplicaChange{Group: part.Group, TP: part.TP(), Revision: part.Revision, Replicas: next})
	p.plan.Reasons = append(p.plan.Reasons, why)
	p.changed[part.TP()] = true
}

func (p *planner) block(part *metadata.Partition, problem string) {
	p.plan.Blocked = append(p.plan.Blocked, api.PartitionProblem{TopicPartition: part.TP(), Problem: problem})
}

func describeMoves(moves []api.ReplicaMove) string {
	slices.SortFunc(moves, func(a, b api.ReplicaMove) int { return cmp.Compare(a.From, b.From) })
	s := ""
	for _, m := range moves {
		s = join(s, fmt.Sprintf("broker %d to %d", m.From, m.To))
	}
	return s
}
