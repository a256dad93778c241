package main

import (
	"context"
	"errors"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/chaos/history"
	"github.com/flotilla-log/flotilla/scripts/chaos/unsettled"
)

// startUnsettled passes messages through a queue, of which a few stay unsettled.
func (w *workload) startUnsettled() error {
	spec := client.TopicSpec{Name: unsettled.Topic, Partitions: 1, ReplicationFactor: brokers,
		Settings: unsettled.Settings()}
	if _, err := w.client.Admin().CreateTopic(w.ctx, spec); err != nil {
		return err
	}
	w.unsettled = &unsettled.Work{Queue: w.client.Queue(unsettled.Topic)}
	w.writers.Go(func() {
		for err := w.rest(); err == nil; err = w.rest() {
			_ = w.unsettled.Pass(w.ctx) // it records the outcome
		}
	})
	return nil
}

// checkUnsettled returns how many settled records are gone behind unsettled ones.
func (w *workload) checkUnsettled(ctx context.Context) (int, error) {
	values := map[int64]string{}
	add := func(r *client.Record) { values[r.Offset] = string(r.Value) }
	if _, err := w.read(ctx, history.Partition{Topic: unsettled.Topic}, add); err != nil {
		return 0, err
	}
	removed, err := w.unsettled.Check(values)
	if err != nil {
		return 0, err
	}
	return removed, eventually(ctx, w.unsettled.Drain)
}

// awaitRewrite returns when a broker has begun its first round of compaction and of removing settled records.
func (c *cluster) awaitRewrite(ctx context.Context) error {
	return eventually(ctx, func(ctx context.Context) error {
		bytes, err := c.Sum(ctx, "flotilla_compaction_io_bytes_total")
		if err == nil && bytes == 0 {
			return errors.New("no broker rewrites a segment")
		}
		return err
	})
}
