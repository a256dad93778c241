package tiering

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/semaphore"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
)

// worker does the tiering of one partition during one term of its leader.
type worker struct {
	s    *Service
	p    Partition
	term uint64
	log  hclog.Logger
	stop context.CancelFunc

	failure atomic.Pointer[error] // of the last step
	orphans atomic.Bool           // failed uploads may have left garbage since the last sweep
}

func (s *Service) startWorker(p Partition, term uint64) *worker {
	ctx, stop := context.WithCancel(s.ctx)
	w := &worker{s: s, p: p, term: term, stop: stop, log: s.cfg.Logger.With("partition", p.String())}
	s.running.Go(func() { w.offloadLoop(ctx) })
	s.running.Go(func() { w.sweepLoop(ctx) })
	return w
}

// inTurn runs f in one of the broker's slots. Partitions take turns, so a large backlog delays no other partition.
func (w *worker) inTurn(ctx context.Context, slots *semaphore.Weighted, f func() error) error {
	if err := slots.Acquire(ctx, 1); err != nil {
		return err
	}
	defer slots.Release(1)
	return w.s.cfg.Panics.Call(panics.Background, w.p.String(), f)
}

func (w *worker) offloadLoop(ctx context.Context) {
	every := w.s.cfg.Every
	pauses, failed := wake.NewBackoff(every/8, 8*every), false
	for ctx.Err() == nil {
		var uploaded bool
		err := w.inTurn(ctx, w.s.uploads, func() (err error) {
			uploaded, err = w.p.Replica.Offload(ctx)
			return err
		})
		if ctx.Err() == nil && !errors.Is(err, partition.ErrNotLeader) && !errors.Is(err, partition.ErrClosed) {
			w.report(err)
		}
		switch {
		case uploaded:
			if failed { // an orphan of this term is garbage only once another object has taken its place
				w.orphans.Store(true)
			}
			failed = false
			pauses.Reset()
		case err != nil:
			failed = true
			wake.Pause(ctx, pauses.NextBackOff())
		default:
			wake.Pause(ctx, every)
		}
	}
}

// report records the outcome of a step, and logs the first failure of a series.
func (w *worker) report(err error) {
	if err == nil {
		w.failure.Store(nil)
	} else if w.failure.Swap(&err) == nil {
		w.log.Warn("tiering failed; will retry", "error", err)
	}
}
