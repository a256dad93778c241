package links

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/module/partitioncopy"
	"github.com/flotilla-log/flotilla/proto/record"
)

// parallelCopies bounds the groups, or queue positions, that are copied at a time.
const parallelCopies = 16

// inParallel calls f for 0 to n-1 and returns the first error.
func (r *round) inParallel(n int, f func(i int) error) error {
	var g errgroup.Group
	g.SetLimit(parallelCopies)
	for i := range n {
		g.Go(func() (err error) {
			panicked := r.route.Contain("mirror "+r.link.Name, func() { err = f(i) })
			return cmp.Or(panicked, err)
		})
	}
	return g.Wait()
}

// copyGroups copies committed offsets, and returns the groups that have any in the mirrored partitions.
func (r *round) copyGroups(ctx context.Context, views survey, matches func(string) bool) ([]string, error) {
	// While a broker of the source is down, the response still has the groups of the others.
	resp, listErr := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, r.src)
	if resp == nil {
		return nil, fmt.Errorf("listing the source's groups: %w", listErr)
	}
	if listErr = cmp.Or(listErr, kerr.ErrorForCode(resp.ErrorCode)); listErr != nil {
		listErr = fmt.Errorf("listing the source's groups: %w", listErr)
	}
	names := make([]string, len(resp.Groups))
	err := r.inParallel(len(names), func(i int) error {
		g := resp.Groups[i]
		switch share := g.ProtocolType == "share"; {
		case !matches(g.Group), share && r.hasPositions:
			return nil
		case share:
			return r.require(r.copyShareGroup(ctx, g.Group, views), "share group", g.Group)
		}
		offsets, err := r.sourceOffsets(ctx, g.Group, views)
		if len(offsets) > 0 {
			names[i], err = g.Group, r.storeOffsets(ctx, g.Group, offsets)
		}
		return r.require(err, "group", g.Group)
	})
	return slices.DeleteFunc(names, func(name string) bool { return name == "" }), cmp.Or(listErr, err)
}

// postpone reports whether the offsets in a partition must wait for its first fetch. Until then the mirror ends at 0,
// which may be below the source's log start. In a final round, the ends are known to be equal.
func (r *round) postpone(v leaderView) bool {
	wait := !r.final && !v.Begun && v.Status.End == 0
	if wait {
		r.postponed.Store(true)
	}
	return wait
}

// sourceOffsets returns a group's offsets, limited to the mirrored ends. The source's leader epochs mean nothing here.
func (r *round) sourceOffsets(ctx context.Context, group string, views survey) (out []api.OffsetCommit, _ error) {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group, req.RequireStable = group, r.final
	resp, err := req.RequestWith(ctx, r.src)
	if err != nil {
		return nil, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			tp := at(t.Topic, p.Partition)
			switch v, mirrored := views[tp]; {
			case !mirrored:
			case p.ErrorCode != 0:
				return nil, kerr.ErrorForCode(p.ErrorCode)
			case p.Offset >= 0 && !r.postpone(v):
				out = append(out, api.OffsetCommit{TopicPartition: tp, PartitionID: v.ID, LeaderEpoch: -1,
					Offset: record.Offset(min(p.Offset, v.Status.End)), Metadata: orEmpty(p.Metadata)})
			}
		}
	}
	return out, nil
}

func (r *round) storeOffsets(ctx context.Context, group string, offsets []api.OffsetCommit) error {
	stored, _ := r.cfg.Groups.FetchOffsets(ctx, group, nil) // after a failure, all offsets are written
	have := map[api.TopicPartition]api.OffsetCommit{}
	for _, o := range stored {
		have[o.TopicPartition] = o
	}
	offsets = slices.DeleteFunc(offsets, func(o api.OffsetCommit) bool {
		old, ok := have[o.TopicPartition]
		return ok && old.Offset == o.Offset && old.Metadata == o.Metadata
	})
	if err := r.unchanged(r.link); err != nil || len(offsets) == 0 {
		return err
	}
	err := r.cfg.Groups.ImportOffsets(ctx, group, offsets)
	missing := func(o api.OffsetCommit) bool { return have[o.TopicPartition].Topic == "" && o.Offset > 0 }
	if err != nil && api.CodeOf(err) == api.CodeGroupNotEmpty && !slices.ContainsFunc(offsets, missing) {
		return r.tolerate(err, "group", group) // its consumers have moved here already
	}
	return err
}

func (r *round) copyPositions(
	ctx context.Context, views survey, positions []mirror.QueuePosition, matches func(string) bool,
) error {
	if r.hasCopier(partitioncopy.Queues.Name) {
		return nil
	}
	if !r.final {
		positions = urgentPositions(views, positions, matches)
	}
	return r.inParallel(len(positions), func(i int) error {
		p := positions[i]
		v, mirrored := views[p.TopicPartition]
		if !mirrored || p.Offset < 0 || p.Subscription != "" && !matches(p.Subscription) || r.postpone(v) {
			return nil
		}
		to := api.SharePosition{TopicPartition: p.TopicPartition, Offset: record.Offset(min(p.Offset, v.Status.End))}
		if have, begun := v.Queues[p.Subscription]; begun && have == to.Offset {
			return nil
		}
		if err := r.unchanged(r.link); err != nil {
			return err
		}
		return r.tolerate(r.cfg.Queues.ImportPosition(ctx, p.Subscription, to), "a position in queue", p.Topic)
	})
}

// subscriberNames returns the subscriptions and share groups whose positions are copied.
func subscriberNames(views survey, positions []mirror.QueuePosition, matches func(string) bool) []string {
	names := map[string]bool{}
	for _, p := range positions {
		if _, mirrored := views[p.TopicPartition]; mirrored && matches(p.Subscription) {
			names[p.Subscription] = true
		}
	}
	return sortedKeys(names)
}
