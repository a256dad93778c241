package groups

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
)

// fillLag adds the bounds of the partitions, and how far behind the offsets are. What nothing was committed for lags
// from the log's start on.
func (g *Groups) fillLag(ctx context.Context, offsets []api.GroupOffset) {
	tps := make([]api.TopicPartition, len(offsets))
	for i, o := range offsets {
		tps[i] = o.TopicPartition
	}
	bounds := g.boundsOf(ctx, tps)
	for i := range offsets {
		o := &offsets[i]
		o.LogStart, o.HighWatermark, o.Lag, o.LagTime = -1, -1, -1, api.LagTimeUnknown
		// Offsets in the coordinators' topic count the records of a view, and the bounds count commands.
		if s := bounds[o.TopicPartition]; s.Leads && o.Topic != coordinators.Topic {
			o.LogStart, o.HighWatermark = s.LogStart, s.HighWatermark
			o.Lag = s.Gaps.Distance(max(o.Offset, s.LogStart), s.HighWatermark)
		}
	}
	g.fillLagTime(ctx, offsets)
}

// fillLagTime asks the leaders of partitions with lag how old the first records are that were not consumed, each leader
// once.
func (g *Groups) fillLagTime(ctx context.Context, offsets []api.GroupOffset) {
	type question struct {
		ask []replicas.AgeAsked
		of  []*api.GroupOffset
	}
	byLeader := map[api.BrokerID]*question{}
	s := g.route.Metadata.Latest()
	for i := range offsets {
		o := &offsets[i]
		p := s.Find(o.TopicPartition)
		if o.Lag == 0 {
			o.LagTime = 0
		}
		if o.Lag <= 0 || p == nil {
			continue
		}
		leader := g.route.Leader(p)
		if byLeader[leader] == nil {
			byLeader[leader] = &question{}
		}
		q := byLeader[leader]
		q.ask, q.of = append(q.ask, replicas.AgeAsked{Group: p.Group, Offset: o.Offset}), append(q.of, o)
	}
	delete(byLeader, api.NoBroker)
	ctx, cancel := context.WithTimeout(ctx, g.route.CallTimeout)
	defer cancel()
	var all panics.Group
	for leader, q := range byLeader {
		all.Go(func() error {
			ages, err := replicas.AgesMethod.Call(ctx, g.route.Peers, metadata.ServerAddress(leader), q.ask)
			for i := range min(len(ages), len(q.of)) {
				if ages[i] >= 0 {
					q.of[i].LagTime = ages[i]
				}
			}
			return err
		})
	}
	if err := all.Wait(); err != nil {
		g.log.Debug("asking leaders for the age of records", "error", err)
	}
}

// boundsOf asks the leaders of partitions. What does not exist, or cannot be asked, does not lead.
func (g *Groups) boundsOf(ctx context.Context, tps []api.TopicPartition) map[api.TopicPartition]replicas.Status {
	s := g.route.Metadata.Latest()
	var partitions []*metadata.Partition
	for _, tp := range tps {
		if p := s.Find(tp); p != nil {
			partitions = append(partitions, p)
		}
	}
	out := map[api.TopicPartition]replicas.Status{}
	for i, st := range g.route.Statuses(ctx, partitions) {
		out[partitions[i].TP()] = st
	}
	return out
}
