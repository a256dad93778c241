package route

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// AskLeaders asks all brokers that lead partitions of a topic, side by side, and again while leadership moves, until
// ctx ends. about says which partitions an answer is about: rather than leave out one, AskLeaders fails. ask may be
// called more than once, and its context ends when its broker no longer leads any of the partitions.
func AskLeaders[T any](ctx context.Context, r *Router, topic string,
	ask func(context.Context, raft.ServerAddress) (T, error), about func(T) []int32) ([]T, error) {
	for {
		moved := r.WatchLeaders()
		t := r.Metadata.Latest().Topic(topic)
		if t == nil {
			return nil, api.Errorf(api.CodeUnknownTopicOrPartition, "there is no topic %q", topic)
		}
		leaders := r.LeadersOf(topic)
		out := make([]T, len(leaders))
		var g panics.Group
		for i, id := range leaders {
			g.Go(func() (err error) {
				ctx, cancel := untilReplaced(ctx, 0, func() bool { return !slices.Contains(r.LeadersOf(topic), id) })
				defer cancel()
				out[i], err = ask(ctx, metadata.ServerAddress(id))
				return err
			})
		}
		err := r.CallError(g.Wait(), nil)
		answered := map[int32]bool{}
		for _, answer := range out {
			for _, p := range about(answer) {
				answered[p] = true
			}
		}
		if err == nil && len(answered) < len(t.Partitions) {
			err = api.Errorf(api.CodeLeaderNotAvailable,
				"%d of the %d partitions of %s have no leader at the moment: try again shortly",
				len(t.Partitions)-len(answered), len(t.Partitions), topic)
		}
		if err == nil || !api.CodeOf(err).Retriable() || !moved(ctx) {
			return out, err
		}
	}
}

// LeadersOf are the brokers that lead partitions of a topic, in ascending order.
func (r *Router) LeadersOf(topic string) []api.BrokerID {
	var out []api.BrokerID
	if t := r.Metadata.Latest().Topic(topic); t != nil {
		for _, p := range t.Partitions {
			if id := r.Leader(p); id != api.NoBroker && !slices.Contains(out, id) {
				out = append(out, id)
			}
		}
	}
	slices.Sort(out)
	return out
}

// askShare is how many times as long as a look for leaders the pause before the next is, at the least: after a restart
// leaderships begin by the thousand, and each look asks about all partitions that have none yet.
const askShare = 5

// Statuses asks the leaders of partitions, and once more after a moment where leadership has just moved. What cannot be
// learnt within Config.LeaderWait has Leads false.
func (r *Router) Statuses(ctx context.Context, partitions []*metadata.Partition) []replicas.Status {
	ctx, cancel := context.WithTimeout(ctx, r.LeaderWait)
	defer cancel()
	out := make([]replicas.Status, len(partitions))
	for {
		moved, began := r.WatchLeaders(), time.Now()
		if r.askLeaders(ctx, partitions, out) || !wake.Pause(ctx, askShare*time.Since(began)) || !moved(ctx) {
			return out
		}
	}
}

// askLeaders fills in what is missing in out, asking each broker once. It says whether nothing is missing any more that
// another try could find.
func (r *Router) askLeaders(
	ctx context.Context, partitions []*metadata.Partition, out []replicas.Status,
) (complete bool) {
	byLeader := map[api.BrokerID][]int{}
	for i, p := range partitions {
		if !out[i].Leads {
			leader := r.Leader(p)
			byLeader[leader] = append(byLeader[leader], i)
		}
	}
	var g panics.Group
	for leader, indexes := range byLeader {
		if leader == api.NoBroker {
			continue
		}
		g.Go(func() error {
			names := make([]replicas.Name, len(indexes))
			for j, i := range indexes {
				names[j].Group = partitions[i].Group
			}
			list, err := replicas.StatusMethod.Call(ctx, r.Peers, metadata.ServerAddress(leader), names)
			if err != nil || len(list) != len(indexes) {
				return err
			}
			for j, i := range indexes {
				out[i] = list[j]
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		r.Logger.Debug("asking leaders for offsets", "error", err)
	}
	return !slices.ContainsFunc(out, func(s replicas.Status) bool { return !s.Leads })
}

// Deadline ends a request that writes after AppendTimeout, unless it has an end of its own.
func (r *Router) Deadline(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, r.AppendTimeout)
}
