package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/partition"
)

// electionsAtOnce bounds the leaderships that one request moves off a broker at the same time.
const electionsAtOnce = 8

// ElectLeaders implements api.Replicas.
func (ad *Admin) ElectLeaders(ctx context.Context, req api.ElectRequest) []api.ElectResult {
	ad.route.Sync(ctx)
	out := ad.electable(req)
	byLeader := map[api.BrokerID][]int{}
	for i := range out {
		var leader api.BrokerID
		if leader, out[i].Err = ad.electionAt(out[i].TopicPartition, req.Unclean); out[i].Err == nil {
			byLeader[leader] = append(byLeader[leader], i)
		}
	}
	var g panics.Group
	for leader, indexes := range byLeader {
		g.Go(func() error {
			ad.electOn(ctx, leader, out, indexes)
			return nil
		})
	}
	_ = g.Wait()
	for i := range out {
		if out[i].Err == nil {
			out[i].Err = ad.awaitPreferred(ctx, out[i].TopicPartition)
		}
	}
	if req.Partitions == nil {
		out = slices.DeleteFunc(out,
			func(r api.ElectResult) bool { return r.Err != nil && api.CodeOf(r.Err) == api.CodeElectionNotNeeded })
	}
	return out
}

// electable lists the partitions of the request.
func (ad *Admin) electable(req api.ElectRequest) []api.ElectResult {
	var out []api.ElectResult
	for _, tp := range req.Partitions {
		out = append(out, api.ElectResult{TopicPartition: tp})
	}
	if req.Partitions != nil {
		return out
	}
	for _, t := range ad.node.Latest().SortedTopics() {
		for _, p := range t.Partitions {
			out = append(out, api.ElectResult{TopicPartition: p.TP()})
		}
	}
	return out
}

// electionAt returns the broker to ask for an election, or the reason why there is to be none.
func (ad *Admin) electionAt(tp api.TopicPartition, unclean bool) (api.BrokerID, error) {
	p := ad.node.Latest().Find(tp)
	if p == nil {
		return api.NoBroker, route.UnknownPartition(tp)
	}
	leader := ad.route.Leader(p)
	switch {
	case leader == api.NoBroker && unclean:
		return leader, api.Errorf(api.CodeEligibleLeadersNotAvailable,
			"%s has no leader, and only a quorum of its replicas can elect one: unclean leader election is not supported", p)
	case leader == api.NoBroker:
		return leader, api.Errorf(api.CodePreferredLeaderNotAvailable,
			"%s has no leader to transfer leadership from: try again shortly", p)
	case unclean:
		return leader, api.Errorf(api.CodeElectionNotNeeded, "broker %d leads %s", leader, p)
	case leader == p.Replicas[0].Broker:
		return leader, api.Errorf(api.CodeElectionNotNeeded, "its preferred leader, broker %d, leads %s", leader, p)
	}
	return leader, nil
}

// electOn asks one leader for all that it is to hand over.
func (ad *Admin) electOn(ctx context.Context, leader api.BrokerID, out []api.ElectResult, indexes []int) {
	partitions := make([]api.TopicPartition, len(indexes))
	for j, i := range indexes {
		partitions[j] = out[i].TopicPartition
	}
	list, err := methodElect.Call(ctx, ad.route.Peers, metadata.ServerAddress(leader), partitions)
	if err == nil && len(list) != len(indexes) {
		err = fmt.Errorf("broker %d answered for %d partitions of %d", leader, len(list), len(indexes))
	}
	for j, i := range indexes {
		switch {
		case err != nil:
			out[i].Err = ad.route.Error(err, &out[i].TopicPartition)
		case list[j] != nil:
			out[i].Err = list[j]
		}
	}
}

// awaitPreferred waits until this broker's metadata says that a partition's preferred leader leads it: then clients are
// told so as well.
func (ad *Admin) awaitPreferred(ctx context.Context, tp api.TopicPartition) error {
	for {
		changed := ad.node.Changed()
		p := ad.node.Latest().Find(tp)
		if p == nil {
			return route.UnknownPartition(tp)
		}
		if p.Leader == p.Replicas[0].Broker {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return api.Errorf(api.CodeRequestTimedOut, "%s: broker %d does not lead yet: %w", p, p.Replicas[0].Broker, ctx.Err())
		}
	}
}

func (ad *Admin) onElect(ctx context.Context, partitions []api.TopicPartition) ([]*api.Error, error) {
	out := make([]*api.Error, len(partitions))
	var g panics.Group
	g.SetLimit(electionsAtOnce)
	for i, tp := range partitions {
		g.Go(func() error {
			errors.As(ad.route.Error(ad.handToPreferred(ctx, tp), &tp), &out[i])
			return nil
		})
	}
	return out, g.Wait()
}

// handToPreferred gives leadership of a partition that this broker leads to its preferred leader, if that can take it.
func (ad *Admin) handToPreferred(ctx context.Context, tp api.TopicPartition) error {
	h, err := ad.route.LedHere(ctx, tp)
	if err != nil {
		return err
	}
	r := h.Open()
	if r == nil {
		return partition.ErrClosed
	}
	_, p := h.Assigned()
	preferred := p.Replicas[0]
	server := preferred.Server()
	switch {
	case preferred.Broker == ad.route.ID:
		return api.Errorf(api.CodeElectionNotNeeded, "its preferred leader, broker %d, leads %s", ad.route.ID, p)
	case !ad.route.Alive(preferred.Broker):
		return api.Errorf(api.CodePreferredLeaderNotAvailable, "the preferred leader of %s, broker %d, is offline", p,
			preferred.Broker)
	case !slices.Contains(r.Status().Servers, server) || !h.MayLead(r, server):
		return api.Errorf(api.CodePreferredLeaderNotAvailable, "the preferred leader of %s, broker %d, is not caught up", p,
			preferred.Broker)
	}
	return transferTo(ctx, ad, r, p, server)
}

func transferTo(ctx context.Context, ad *Admin, r *partition.Replica, p *metadata.Partition, server raft.Server) error {
	ctx, cancel := context.WithTimeout(ctx, ad.route.CallTimeout)
	defer cancel()
	if err := r.TransferLeadership(ctx, &server); err != nil {
		return api.Errorf(api.CodePreferredLeaderNotAvailable, "%s: broker %s did not take over: %w", p, server.Address, err)
	}
	return nil
}
