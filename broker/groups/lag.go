package groups

import (
	"cmp"
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/broker/replicas"
)

// Lags is how far the groups are behind that this broker coordinates: those that are furthest behind, if there are
// too many. Where a leader does not answer, the previous call supplies a lower bound.
func (g *Groups) Lags(ctx context.Context) []metrics.Lag {
	var offsets []api.GroupOffset
	var groups []string // of the offsets
	for _, c := range g.cfg.Coordinators.All() {
		list, err := c.Groups.List(ctx)
		if err != nil {
			continue // it has just moved
		}
		for _, s := range list {
			d, err := c.Groups.Describe(ctx, s.Group)
			if err != nil {
				continue
			}
			offsets = append(offsets, d.Offsets...)
			groups = append(groups, slices.Repeat([]string{s.Group}, len(d.Offsets))...)
		}
	}
	previous := g.lastLags.Swap(nil)
	if len(offsets) == 0 {
		return nil
	}
	g.fillLag(ctx, offsets)
	sums, parts := sumLags(groups, offsets)
	g.addUncommitted(ctx, sums, parts)
	if previous != nil {
		s := g.route.Metadata.Latest()
		deleted := func(l metrics.Lag) bool { return s.Topic(l.Topic) == nil }
		keepKnownLag(sums, parts, slices.DeleteFunc(*previous, deleted))
	}
	slices.SortStableFunc(sums, func(x, y metrics.Lag) int { return cmp.Compare(y.Records, x.Records) })
	sums = sums[:min(len(sums), metrics.LagsMax)]
	kept := slices.Clone(sums)
	g.lastLags.Store(&kept)
	return sums
}

// keepKnownLag keeps a group from appearing to have caught up because a leader did not answer. Such a group still lags
// by its previous lag, less what it has committed since. runs has the entries of each sum.
func keepKnownLag(sums []metrics.Lag, runs [][]api.GroupOffset, previous []metrics.Lag) {
	type key struct{ group, topic string }
	byKey := make(map[key]metrics.Lag, len(previous))
	for _, l := range previous {
		byKey[key{l.Group, l.Topic}] = l
	}
	for i := range sums {
		now := &sums[i]
		before := byKey[key{now.Group, now.Topic}]
		advance := max(now.Committed-before.Committed, 0)
		if slices.ContainsFunc(runs[i], func(o api.GroupOffset) bool { return o.Lag < 0 }) {
			now.Records = max(now.Records, before.Records-advance)
		}
		if advance == 0 && slices.ContainsFunc(runs[i], func(o api.GroupOffset) bool { return o.LagTime < 0 }) {
			now.Time = max(now.Time, before.Time)
		}
	}
}

// sumLags sums each run of offsets that have the same group and topic, and also returns those runs.
func sumLags(groups []string, offsets []api.GroupOffset) (out []metrics.Lag, runs [][]api.GroupOffset) {
	start := 0
	for i, o := range offsets {
		if i == 0 || groups[i] != groups[start] || o.Topic != offsets[start].Topic {
			start = i
			out = append(out, metrics.Lag{Group: groups[i], Topic: o.Topic})
			runs = append(runs, nil)
		}
		n := len(out) - 1
		runs[n] = offsets[start : i+1]
		out[n].Records += max(o.Lag, 0)
		out[n].Time = max(out[n].Time, o.LagTime)
		if o.Offset >= 0 {
			out[n].Committed += int64(o.Offset)
			out[n].Partitions++
		}
	}
	return out, runs
}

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
