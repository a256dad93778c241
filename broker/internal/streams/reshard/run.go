package reshard

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wake"
)

const (
	// leaderCheck is how often a broker checks whether it has become the controller, and retries failed steps.
	leaderCheck = 250 * time.Millisecond
	// scanPause bounds the rate of scans while the metadata keeps changing.
	scanPause = 20 * time.Millisecond
)

// watched is the controller's memory of one stream. While busy is set, a goroutine owns the other fields.
type watched struct {
	busy    atomic.Bool
	checked time.Time
	samples map[shard.ID]sample
	// repaired is the ID of the last recovery after which the table was compared with the partitions.
	repaired string
}

// Run does the controller's work whenever this broker is the controller. Streams do not wait for each other.
func (e *Engine) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	var streams map[[16]byte]*watched
	for wake.Pause(ctx, scanPause) {
		changed, before := e.route.Metadata.Changed(), streams
		if streams = nil; e.route.Metadata.IsLeader() {
			streams = e.scan(ctx, before, &wg)
		}
		select {
		case <-changed:
		case <-time.After(min(leaderCheck, e.cfg.Interval)):
		case <-ctx.Done():
		}
	}
}

func (e *Engine) scan(ctx context.Context, before map[[16]byte]*watched, wg *sync.WaitGroup) map[[16]byte]*watched {
	streams := make(map[[16]byte]*watched, len(before))
	for _, t := range e.route.Metadata.Latest().Streams() {
		if t.Internal || t.ReadOnly() {
			continue
		}
		w := before[t.ID]
		if w == nil {
			w = &watched{}
		}
		streams[t.ID] = w
		if w.busy.Load() || !e.due(t, w) {
			continue
		}
		w.busy.Store(true)
		wg.Go(func() {
			defer w.busy.Store(false)
			_ = e.route.Contain(t.Name, func() { // it reports the panic
				if err := e.step(ctx, t, w); err != nil && ctx.Err() == nil {
					e.route.Logger.Warn("the shards of a stream could not be changed; will retry", "topic", t.Name, "error", err)
				}
			})
		})
	}
	return streams
}

// due reports whether a stream that is not busy needs a step.
func (e *Engine) due(t *metadata.Topic, w *watched) bool {
	wait := e.cfg.Interval
	if e.needsRepair(t, w) != nil {
		wait = min(wait, leaderCheck)
	}
	return t.Shards.Updating() || t.Shards.Copied || time.Since(w.checked) >= wait
}

// step proposes at most one revision of a stream's table.
func (e *Engine) step(ctx context.Context, t *metadata.Topic, w *watched) error {
	ctx, cancel := e.route.Deadline(ctx)
	defer cancel()
	if t.Shards.Copied {
		return e.adopt(ctx, t)
	}
	if t.Shards.Updating() {
		return e.finish(ctx, t)
	}
	w.checked = time.Now()
	if r := e.needsRepair(t, w); r != nil {
		err := e.repair(ctx, t, r)
		if err == nil {
			w.repaired = r.ID
		}
		return err
	}
	if next := e.expire(ctx, t); next != nil {
		return e.route.Change(ctx, setShards(t, next))
	}
	if !t.Shards.OnDemand {
		w.samples = nil
		return nil
	}
	return e.scale(ctx, t, w)
}
