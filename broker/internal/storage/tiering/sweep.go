package tiering

import (
	"context"
	"strings"

	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
)

// Sweeps without a new reason are this many grace periods apart.
const (
	sweepWhileReferenced = 12  // a backup may have been deleted
	sweepAnyway          = 288 // an upload of a deposed leader may have arrived late
)

// garbageTest is the result of partition.Replica.Garbage.
type garbageTest func(ctx context.Context, name string) (bool, error)

func (p Partition) keptBefore() uint64 {
	if p.KeptBefore == nil {
		return 0
	}
	return p.KeptBefore()
}

// garbage is partition.Replica.Garbage without the objects that are kept.
func (p Partition) garbage() (garbageTest, error) {
	unused, err := p.Replica.Garbage()
	return func(ctx context.Context, name string) (bool, error) {
		if partition.UploadedBefore(name, p.keptBefore()) {
			return false, nil
		}
		return unused(ctx, name)
	}, err
}

// sweepLoop deletes what was garbage a grace period earlier, so that reads in progress and followers that lag can
// finish. It remembers a snapshot of the catalog, not a list of objects. A new leader starts the period again.
func (w *worker) sweepLoop(ctx context.Context) {
	swept, kept := w.p.Replica.RemoteStatus().ArchivedStart, w.p.keptBefore()
	for periods := 0; ctx.Err() == nil; periods-- {
		start := w.p.Replica.RemoteStatus().ArchivedStart
		if w.orphans.Swap(false) || start != swept || kept != w.p.keptBefore() {
			periods, kept = 0, w.p.keptBefore()
		}
		garbage, err := w.p.garbage()
		if wake.Pause(ctx, w.s.cfg.Grace); ctx.Err() != nil || err != nil || periods > 0 {
			continue
		}
		var referenced bool
		err = w.inTurn(ctx, w.s.sweeps, func() (err error) {
			referenced, err = w.s.sweep(ctx, w.s.prefix(w.p.id()), garbage)
			return err
		})
		switch {
		case err == nil && referenced:
			swept, periods = start, sweepWhileReferenced
		case err == nil:
			swept, periods = start, sweepAnyway
		case ctx.Err() == nil:
			w.log.Warn("could not delete unused objects; will retry", "error", err)
		}
	}
}

// sweep deletes the garbage under a prefix, and reports whether backups kept any of it. A backup that begins after the
// call of Referenced sees a later catalog, which has none of the garbage.
func (s *Service) sweep(ctx context.Context, prefix string, garbage garbageTest) (referenced bool, err error) {
	var named func(string) bool
	for o, err := range s.cfg.Store.List(ctx, prefix) {
		if err != nil {
			return false, err
		}
		unused, err := garbage(ctx, strings.TrimPrefix(o.Name, prefix))
		if err == nil && unused && named == nil {
			named, err = s.cfg.Referenced(ctx)
		}
		switch {
		case err != nil || !unused:
		case named(o.Name):
			referenced = true
		default:
			err = s.delete(ctx, o.Name)
		}
		if err != nil {
			return false, err
		}
	}
	return referenced, nil
}

// delete retries, because a failure postpones the rest of the sweep by a grace period.
func (s *Service) delete(ctx context.Context, name string) error {
	for failures := 1; ; failures++ {
		if err := s.cfg.Store.Delete(ctx, name); err == nil || failures == attemptsMax {
			return err
		}
		wake.Pause(ctx, retryPause<<failures)
	}
}
