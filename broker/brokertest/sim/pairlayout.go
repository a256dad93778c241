package sim

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
)

// errOtherLayout ends a run that cannot be compared with the one that it repeats.
var errOtherLayout = errors.New("the brokers have other duties than in the first run")

// Layout has the duties that decide what a fault does to the observed clients. A seed does not fix them.
type Layout struct {
	// Roles are the brokers that steps call a, b, c and so on.
	Roles []api.BrokerID
	// Replicas has the brokers of each partition of some topics: the leader, and then the others by ID.
	Replicas map[string][][]api.BrokerID
}

func (r *run) layout() Layout {
	l := Layout{Replicas: map[string][][]api.BrokerID{}}
	for _, n := range r.roles() {
		l.Roles = append(l.Roles, n.ID)
	}
	for _, t := range r.running().Metadata([]string{mq.RegistryTopic, mqtt.StateTopic, observedTopic}).Topics {
		for _, p := range t.Partitions {
			others := slices.DeleteFunc(slices.Clone(p.Replicas), func(id api.BrokerID) bool { return id == p.Leader })
			slices.Sort(others)
			l.Replicas[t.Name] = append(l.Replicas[t.Name], slices.Insert(others, 0, p.Leader))
		}
	}
	return l
}

func (l Layout) matches(want Layout) error {
	if !reflect.DeepEqual(l, want) {
		return fmt.Errorf("%w: %+v instead of %+v", errOtherLayout, l, want)
	}
	return nil
}

// votersFirst moves the brokers without a vote in the metadata group to the end.
func (r *run) votersFirst(nodes []*Node) []*Node {
	ctx, cancel := context.WithTimeout(r.work.ctx, statusWithin)
	defer cancel()
	q, err := r.running().Quorum(ctx)
	if err != nil {
		r.problem("describing the metadata group: %v", err)
	}
	var voters, others []*Node
	for _, n := range nodes {
		if slices.ContainsFunc(q.Members, func(m api.QuorumMember) bool { return m.Voter && m.Broker == n.ID }) {
			voters = append(voters, n)
		} else {
			others = append(others, n)
		}
	}
	return append(voters, others...)
}
