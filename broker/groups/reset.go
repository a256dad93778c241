package groups

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/group"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/record"
)

// ResetOffsets implements api.GroupAdmin: what to set is found out here, and set by the coordinator, all or nothing.
func (g *Groups) ResetOffsets(ctx context.Context, req api.ResetOffsetsRequest) ([]api.OffsetReset, error) {
	committed, err := g.committedOffsets(ctx, req.Group, req.DryRun)
	if err != nil {
		return nil, err
	}
	tps, err := g.resetTargets(req, committed)
	if err != nil {
		return nil, err
	}
	if req.Kind == api.ResetShift {
		tps = shiftTargets(tps, req.Partitions, committed)
	}
	set := adminRequest{Op: opSet, Group: req.Group}
	for _, tp := range tps {
		id, _ := g.route.Identify(tp)
		set.Offsets = append(set.Offsets, api.OffsetCommit{TopicPartition: tp, PartitionID: id, LeaderEpoch: -1})
	}
	resets, err := g.planReset(ctx, req, tps, committed)
	if err == nil {
		err = g.checkFirstOffsets(ctx, req.Group, tps, committed)
	}
	if err != nil {
		return nil, err
	}
	if req.DryRun || len(resets) == 0 {
		return resets, nil
	}
	for i, r := range resets { // in the order of tps
		set.Offsets[i].Offset = r.To
	}
	_, err = g.askCoordinator(ctx, set)
	return resets, err
}

// checkFirstOffsets asks Config.CheckReset about the topics in which a group has no offsets yet. tps is sorted.
func (g *Groups) checkFirstOffsets(
	ctx context.Context, groupID string, tps []api.TopicPartition, committed map[api.TopicPartition]record.Offset,
) error {
	known := map[string]bool{}
	for tp := range committed {
		known[tp.Topic] = true
	}
	var topics []string
	for _, tp := range tps {
		if !known[tp.Topic] {
			topics = append(topics, tp.Topic)
		}
	}
	if g.cfg.CheckReset == nil || len(topics) == 0 && len(tps) > 0 {
		return nil
	}
	return g.cfg.CheckReset(ctx, groupID, slices.Compact(topics))
}

// committedOffsets are the group's; a group that does not exist has none. Only a dry run accepts a group with members.
func (g *Groups) committedOffsets(
	ctx context.Context, groupID string, dryRun bool,
) (map[api.TopicPartition]record.Offset, error) {
	out := map[api.TopicPartition]record.Offset{}
	r, err := g.askCoordinator(ctx, adminRequest{Op: opDescribe, Group: groupID})
	if api.CodeOf(err) == api.CodeUnknownGroup && err != nil {
		return out, nil
	}
	if err != nil {
		return nil, err
	}
	if r.Description.Type == group.Share {
		return nil, api.Errorf(api.CodePolicyViolation,
			"%q is a share group, which has no committed offsets: use 'flotilla topic reset-reader'", groupID)
	}
	if len(r.Description.Members) > 0 && !dryRun {
		return nil, refuseMembers(&r)
	}
	for _, o := range r.Description.Offsets {
		if o.Offset >= 0 {
			out[o.TopicPartition] = o.Offset
		}
	}
	return out, nil
}

// resetTargets lists the partitions meant, in order.
func (g *Groups) resetTargets(
	req api.ResetOffsetsRequest, committed map[api.TopicPartition]record.Offset,
) ([]api.TopicPartition, error) {
	s := g.route.Metadata.Latest()
	if len(req.Topics) == 0 && len(req.Partitions) == 0 {
		var topics []string
		for tp := range committed {
			if s.Find(tp) != nil { // the offset of a deleted topic goes by itself
				topics = append(topics, tp.Topic)
			}
		}
		slices.Sort(topics)
		req.Topics = slices.Compact(topics)
	}
	tps := slices.Clone(req.Partitions)
	for _, name := range req.Topics {
		t := s.Topic(name)
		if t == nil {
			return nil, api.Errorf(api.CodeUnknownTopicOrPartition, "there is no topic %q", name)
		}
		if slices.ContainsFunc(req.Partitions, func(tp api.TopicPartition) bool { return tp.Topic == name }) {
			continue // of this topic, some partitions are named
		}
		for _, p := range t.Partitions {
			tps = append(tps, p.TP())
		}
	}
	for _, tp := range tps {
		if s.Find(tp) == nil {
			return nil, route.UnknownPartition(tp)
		}
	}
	slices.SortFunc(tps, func(x, y api.TopicPartition) int {
		if c := strings.Compare(x.Topic, y.Topic); c != 0 {
			return c
		}
		return int(x.Partition) - int(y.Partition)
	})
	return slices.Compact(tps), nil
}

// shiftTargets leaves out the partitions that have no offset to shift from. Those that the request names stay, and so
// do all if none has an offset, so that resetTo refuses them.
func shiftTargets(
	tps, named []api.TopicPartition, committed map[api.TopicPartition]record.Offset,
) []api.TopicPartition {
	isNamed := map[api.TopicPartition]bool{}
	for _, tp := range named {
		isNamed[tp] = true
	}
	kept := slices.DeleteFunc(slices.Clone(tps), func(tp api.TopicPartition) bool {
		_, hasOffset := committed[tp]
		return !hasOffset && !isNamed[tp]
	})
	if len(kept) == 0 {
		return tps
	}
	return kept
}

func (g *Groups) planReset(ctx context.Context, req api.ResetOffsetsRequest, tps []api.TopicPartition,
	committed map[api.TopicPartition]record.Offset) ([]api.OffsetReset, error) {
	bounds := g.boundsOf(ctx, tps)
	var out []api.OffsetReset
	for _, tp := range tps {
		s := bounds[tp]
		if !s.Leads {
			return nil, &api.Error{Code: api.CodeLeaderNotAvailable, TP: &tp,
				Message: fmt.Sprintf("the leader of %s/%d is unavailable", tp.Topic, tp.Partition)}
		}
		r := api.OffsetReset{TopicPartition: tp, From: -1}
		if o, ok := committed[tp]; ok {
			r.From = o
		}
		to, err := g.resetTo(ctx, req, r, s)
		if err != nil {
			return nil, err
		}
		r.To = min(max(to, s.LogStart), s.HighWatermark)
		out = append(out, r)
	}
	return out, nil
}

// resetTo is where one partition goes, before it is brought into the log's bounds.
func (g *Groups) resetTo(
	ctx context.Context, req api.ResetOffsetsRequest, r api.OffsetReset, s replicas.Status,
) (record.Offset, error) {
	switch req.Kind {
	case api.ResetEarliest:
		return s.LogStart, nil
	case api.ResetLatest:
		return s.HighWatermark, nil
	case api.ResetOffset:
		return record.Offset(req.Value), nil
	case api.ResetShift:
		if r.From < 0 {
			return 0, api.Errorf(api.CodeInvalidRequest, "group %q has no offset for %s/%d to shift from", req.Group, r.Topic,
				r.Partition)
		}
		return s.Gaps.Shift(r.From, req.Value), nil
	case api.ResetTimestamp:
		return g.offsetAt(ctx, r.TopicPartition, req.Value, s.HighWatermark)
	}
	return 0, api.Errorf(api.CodeInvalidRequest, "kind of reset %d is unknown", req.Kind)
}

// offsetAt asks the partition's leader for the first record at or after a time; the end if there is none.
func (g *Groups) offsetAt(
	ctx context.Context, tp api.TopicPartition, ms int64, end record.Offset,
) (record.Offset, error) {
	l, err := g.cfg.ListOffset(ctx, tp, api.Position{Kind: api.PositionTimestamp, Timestamp: ms})
	if err != nil {
		return 0, err
	}
	if l.Offset < 0 {
		return end, nil
	}
	return l.Offset, nil
}
