package reconcile

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/group"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// partitionsAtOnce bounds the partitions of one broker that do a step at the same time.
const partitionsAtOnce = 64

// led is a partition that this broker leads.
type led struct {
	*replicas.Replica
	log  *partition.Replica
	term uint64
	// recovered is nil if the partition has kept its majority.
	recovered *metadata.RecoveredPartition
	// coordinators is nil unless the partition belongs to coordinators.Topic.
	coordinators *coordinators.Pair
	hasRecords   bool
}

// work is one step on one broker.
type work struct {
	*Reconciler
	request
	recovery  *metadata.Recovery
	gapsAfter record.Offset
}

// onStep does a step for the partitions that this broker leads.
func (r *Reconciler) onStep(ctx context.Context, req request) (all reply, _ error) {
	state, err := r.route.UpToDate(ctx)
	if err != nil {
		return all, err
	}
	if !state.Recovery.Unfinished() || state.Recovery.ID != req.Recovery {
		return all, api.Errorf(api.CodeInvalidRequest, "recovery %s is not under way", req.Recovery)
	}
	w := &work{r, req, state.Recovery, gapsAfter(state.Recovery)}
	partitions := w.ledPartitions() // first, so that the modules see at least these
	if req.Step == stepSkip {
		if all.Findings, err = r.host.Modules.Reconcile(ctx, w.recovery); err != nil {
			return all, err
		}
	}
	var mu sync.Mutex
	var g panics.Group
	g.SetLimit(partitionsAtOnce)
	for _, p := range partitions {
		g.Go(func() error {
			one, err := w.do(ctx, p)
			mu.Lock()
			defer mu.Unlock()
			all.add(one)
			return err
		})
	}
	err = g.Wait()
	return all, err
}

// ledPartitions leaves out a partition whose service is still starting. The controller then repeats the step.
func (w *work) ledPartitions() (out []led) {
	for _, h := range w.route.Replicas().All() {
		p := led{Replica: h, log: h.Open(), term: h.Term(), recovered: w.recovery.Find(h.Group),
			coordinators: coordinators.Of(h)}
		if p.log != nil && p.term != 0 && h.Service() != nil {
			t, _ := h.Assigned()
			p.hasRecords = t.Kind == metadata.KindData
			out = append(out, p)
		}
	}
	return out
}

// do counts the partition as led only if its leader has been the same throughout.
func (w *work) do(ctx context.Context, p led) (out reply, err error) {
	switch w.Step {
	case stepSkip:
		out, err = w.skip(ctx, p)
	case stepList:
		out, err = w.list(ctx, p)
	case stepSearch:
		out, err = w.search(ctx, p)
	case stepEnd:
		err = w.end(ctx, p)
	case stepFinish:
		err = w.finish(ctx, p)
	default:
		err = api.Errorf(api.CodeInvalidRequest, "broker %d does not know step %d", w.route.ID, w.Step)
	}
	if err == nil {
		err = w.route.Confirm(ctx, p.log, p.term)
	}
	if err != nil {
		return out, fmt.Errorf("reconciling %s: %w", p.Name(), err)
	}
	out.Led = append(out.Led, p.Group)
	return out, nil
}

// gapsAfter returns how many gaps each recovered partition is to have, so that it also passes those of earlier
// recoveries that its survivor lacks. A restored cluster or a promoted mirror has gaps that it has not counted.
func gapsAfter(recovery *metadata.Recovery) record.Offset {
	gaps := record.Offset(recovery.Number)
	for _, p := range recovery.Partitions {
		gaps = max(gaps, record.Offset(p.NextOffset)/record.RecoveryGap+1)
	}
	return gaps
}

// gapOf returns the offsets that a partition skips. They are a multiple of record.RecoveryGap, so that record.Distance
// can leave them out.
func gapOf(p *metadata.RecoveredPartition, gapsAfter record.Offset) group.Gap {
	end := record.Offset(p.NextOffset)
	gaps := gapsAfter - end/record.RecoveryGap
	return group.Gap{Partition: api.PartitionID(p.Group), From: end, To: end + gaps*record.RecoveryGap}
}

func (w *work) skip(ctx context.Context, p led) (out reply, _ error) {
	if p.recovered == nil || !p.hasRecords {
		return out, nil
	}
	if t, _ := p.Assigned(); p.log.MirrorState().Epoch > mirrorEpoch(t) {
		out.Findings = append(out.Findings, fmt.Sprintf(
			"the metadata has lost a promotion or switchover of topic %q: repeat it", t.Name))
	}
	gap := gapOf(p.recovered, w.gapsAfter)
	err := p.log.SkipOffsets(ctx, gap.To)
	if errors.Is(err, partition.ErrReadOnly) {
		out.Findings = append(out.Findings, fmt.Sprintf("topic %q shares its offsets with another cluster, so it has "+
			"skipped none: if it becomes writable before it has caught up, readers can miss records", p.TP.Topic))
		return out, nil
	}
	out.Gaps = append(out.Gaps, gap)
	return out, err
}

func mirrorEpoch(t *metadata.Topic) uint64 {
	if t.Mirror == nil {
		return 0
	}
	return t.Mirror.Epoch
}

func (w *work) finish(ctx context.Context, p led) error {
	if p.coordinators == nil {
		return nil
	}
	if p.recovered != nil {
		if err := p.coordinators.Transactions.ForgetAll(ctx); err != nil {
			return err
		}
		if err := p.coordinators.Groups.ResetOffsetsTopic(ctx); err != nil {
			return err
		}
	}
	return p.coordinators.Groups.PassGaps(ctx, w.Gaps)
}
