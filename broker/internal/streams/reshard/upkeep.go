package reshard

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// hotBytes is the number of bytes per second that makes a shard hot.
	hotBytes = 16 << 20
	// closedIntervals is the least that a closed shard stays listed, so that readers and brokers learn of its end.
	closedIntervals = 30
)

// statuses asks the leaders of the shards that have a partition. It leaves out those that do not answer.
func (e *Engine) statuses(ctx context.Context, t *metadata.Topic, shards []shard.Shard) map[shard.ID]replicas.Status {
	var ids []shard.ID
	var partitions []*metadata.Partition
	for _, s := range shards {
		if s.Partition != shard.NoPartition {
			ids, partitions = append(ids, s.ID), append(partitions, t.Partitions[s.Partition])
		}
	}
	out := map[shard.ID]replicas.Status{}
	for i, status := range e.route.Statuses(ctx, partitions) {
		if status.Leads {
			out[ids[i]] = status
		}
	}
	return out
}

// expire returns the table without the shards that have been closed for the retention period and hold no records, or
// nil if there are none.
func (e *Engine) expire(ctx context.Context, t *metadata.Topic) *shard.Table {
	limitMs := e.cfg.Now().Add(-max(e.retention(t), closedIntervals*e.cfg.Interval)).UnixMilli()
	recent := func(s shard.Shard) bool { return !s.Closed || s.ClosedMs > limitMs }
	old := slices.DeleteFunc(slices.Clone(t.Shards.Shards), recent)
	if len(old) == 0 || t.RetentionPaused() {
		return nil
	}
	statuses := e.statuses(ctx, t, old)
	return t.Shards.Expire(func(s shard.Shard) bool { return !recent(s) && statuses[s.ID].LogStart >= s.End })
}

// sample is an open shard at one moment.
type sample struct {
	replicas.Status
	at    time.Time
	trend shard.Trend
}

// scale samples an on-demand stream, and begins the change that its trends call for.
func (e *Engine) scale(ctx context.Context, t *metadata.Topic, w *watched) error {
	before := w.samples
	w.samples = map[shard.ID]sample{}
	for id, status := range e.statuses(ctx, t, t.Shards.Open()) {
		last, known := before[id]
		now := sample{Status: status, at: time.Now(), trend: last.trend}
		if known && now.Bytes >= last.Bytes { // after retention has removed a segment, the sizes give no rate
			added := max(float64(now.Bytes-last.Bytes)/hotBytes,
				float64(record.Distance(last.HighWatermark, now.HighWatermark))/float64(e.cfg.HotRecords))
			now.trend = last.trend.Add(added / now.at.Sub(last.at).Seconds())
		}
		w.samples[id] = now
	}
	p := t.Shards.Plan()
	if p.Scale(func(id shard.ID) shard.Trend { return w.samples[id].trend }); p.Empty() {
		return nil
	}
	cmd, err := e.begin(ctx, t, p)
	if err != nil {
		w.samples = nil // the next attempt waits for a new trend
		return err
	}
	return e.route.Change(ctx, cmd)
}
