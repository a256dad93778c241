package topology

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/wake"
)

const sweepPause = 200 * time.Millisecond

// sweep deletes the exclusive queues of closed connections, and the entries of queues whose topic was deleted.
func (t *Topology) sweep() {
	var metadataChanged <-chan struct{} // nil until there is a queue to watch
	for {
		select {
		case <-t.sweeps:
		case <-metadataChanged:
		case <-t.ctx.Done():
			return
		}
		if !wake.Pause(t.ctx, sweepPause) {
			return
		}
		metadataChanged = t.route.Metadata.Changed()
		_ = t.route.Contain("routing", t.sweepOnce) // a panic is reported there
	}
}

func (t *Topology) sweepOnce() {
	t.sweepTenants()
	t.followPartitions()
	orphans, lost := t.leftovers()
	if len(orphans)+len(lost) == 0 {
		return
	}
	wake.Up(t.sweeps) // look again until they are gone
	ctx, cancel := context.WithTimeout(t.ctx, registry.RequestTimeout)
	defer cancel()
	if len(lost) > 0 && t.registry.Leads() && t.route.Sync(ctx) {
		orphans = append(orphans, slices.DeleteFunc(lost, func(q *mq.Queue) bool { return !t.topicMissing(q) })...)
	}
	if err := t.removeAll(ctx, orphans); err != nil {
		t.route.Logger.Debug("deleting leftover queues", "error", err)
	}
}

func (t *Topology) leftovers() (orphans, lost []*mq.Queue) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, q := range t.byTopic {
		if t.topicMissing(q) {
			lost = append(lost, q)
		}
	}
	return slices.Collect(maps.Values(t.orphans)), lost
}
