package controller

import (
	"fmt"
	"math"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// BrokerState derives what Status shows. A broker that the registry does not know counts as left.
func BrokerState(v View, id api.BrokerID) api.BrokerState {
	b := v.State.Brokers[id]
	switch {
	case b == nil:
		return api.BrokerLeft
	case v.State.Drained(id):
		return api.BrokerDrained
	case v.Alive[id] && b.Draining:
		return api.BrokerDraining
	case v.Alive[id]:
		return api.BrokerAlive
	case b.Left:
		return api.BrokerLeft
	}
	return api.BrokerFailed
}

// NoLeader is the problem of a partition without a leader. Others may say why there is none.
const NoLeader = "no leader"

// maxProblems bounds the list: nobody reads more.
const maxProblems = 1000

// Problems lists in plain words what is wrong with partitions, in order (at most 1000), and then what the controller
// would do about it and cannot.
func Problems(v View) []api.PartitionProblem {
	var out []api.PartitionProblem
	planner := newPlanner(v, Limits{MaxMoving: math.MaxInt, ReplaceAfter: -1})
	parts := sortedPartitions(planner.State)
	for _, p := range parts {
		for _, text := range problems(v, p) {
			if len(out) == maxProblems {
				return out
			}
			out = append(out, api.PartitionProblem{TopicPartition: p.TP(), Problem: text})
		}
	}
	plan := planner.run(parts, nil)
	return append(out, plan.Blocked[:min(len(plan.Blocked), maxProblems-len(out))]...)
}

// WithoutQuorum counts the partitions of which no majority of the voters is alive and intact.
func (v View) WithoutQuorum() (n int) {
	for p := range v.State.AllPartitions() {
		if !v.hasQuorum(p) {
			n++
		}
	}
	return n
}

// GroupProblems returns a problem while the metadata group still has to replace, add or promote a member: until then it
// may survive the loss of fewer brokers. servers is the group's configuration.
func GroupProblems(v View, servers []metadata.Server) []api.PartitionProblem {
	g := groupPlanner{GroupView: GroupView{View: v, Servers: servers, Limits: Limits{ReplaceAfter: -1},
		CaughtUp: func(*metadata.Broker) bool { return true }}}
	step, ok := firstStep(g.stale, g.missing, g.sortMembers, g.promotion)
	if !ok {
		return nil
	}
	return []api.PartitionProblem{api.ClusterProblem("the metadata group is not complete: it has to %s broker %d (%s)",
		step.Action, step.Server.Broker, step.Why)}
}

func problems(v View, p *metadata.Partition) []string {
	var out []string
	if p.Leader == api.NoBroker || !v.Alive[p.Leader] {
		out = append(out, NoLeader)
	}
	for _, r := range p.Replicas {
		switch b := v.State.Brokers[r.Broker]; {
		case v.State.IsLost(r.Member()) && !v.Alive[r.Broker]:
			out = append(out, fmt.Sprintf("1 of %d replicas lost with broker %d: add a broker", len(p.Replicas), r.Broker))
		case b == nil || !v.Alive[r.Broker]:
			out = append(out, fmt.Sprintf("1 of %d replicas on %s broker %d", len(p.Replicas), goneWord(b), r.Broker))
		case incarnation(r) != b.Incarnation:
			// From when the broker is registered again until the planner asks for another replica, which is when this
			// would show as moving.
			out = append(out, fmt.Sprintf("1 of %d replicas lost with the disk of broker %d", len(p.Replicas), r.Broker))
		}
	}
	for _, q := range p.Quarantined {
		out = append(out, fmt.Sprintf("replica on %d quarantined: %s", q.Broker, q.Reason))
	}
	if p.Reassignment != nil && !p.Begun() {
		out = append(out, fmt.Sprintf("to be reassigned to brokers %s", ids(p.Reassignment.Target)))
	}
	if p.Moving() {
		out = append(out, fmt.Sprintf("moving: voters are %s, wants %s", idsOf(p.Voters), idsOf(p.Replicas)))
	}
	return out
}

func goneWord(b *metadata.Broker) string {
	switch {
	case b == nil:
		return "unknown"
	case b.Left:
		return "stopped"
	}
	return "failed"
}

func idsOf(replicas []metadata.Replica) string { return ids(metadata.BrokerIDs(replicas)) }

func ids(brokers []api.BrokerID) string {
	s := make([]string, len(brokers))
	for i, id := range brokers {
		s[i] = fmt.Sprint(id)
	}
	return strings.Join(s, ",")
}
