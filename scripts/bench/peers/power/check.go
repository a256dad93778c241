package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/chaos/checker"
	"github.com/flotilla-log/flotilla/scripts/chaos/copying"
	"github.com/flotilla-log/flotilla/scripts/chaos/history"
	"github.com/flotilla-log/flotilla/scripts/chaos/working"
)

// check lets the work finish, reads everything back and checks the history. It returns what it has checked.
func (w *workload) check(ctx context.Context) (string, error) {
	// A loss can keep work from finishing, and then the history explains why.
	errs := []error{w.finish(ctx)}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	inputs, err := w.readValues(ctx, history.Partition{Topic: copying.Inputs})
	w.rec.Final(inputs)
	err = errors.Join(err, w.transactions.ReadBack(ctx, w.client), w.queue.ReadBack(ctx, w.client, w.readValues))
	if err != nil {
		return "", errors.Join(append(errs, err)...)
	}
	compacted, err := w.checkTable(ctx)
	errs = append(errs, err)
	removed, err := w.checkUnsettled(ctx)
	errs = append(errs, err)
	result := checker.Check(w.rec.History(), checker.Options{MinAcks: 1, MinCommitted: 1, MinSettled: 1})
	for _, a := range result.Anomalies {
		errs = append(errs, errors.New(a.String()))
	}
	if result.Invalid != "" {
		errs = append(errs, errors.New(result.Invalid))
	}
	n := result.Counts
	return fmt.Sprintf("%d acknowledged records, %d transactions, %d settled messages, %d records compacted away, "+
		"%d removed behind unsettled ones", n.Acked, n.Committed, n.Settled, compacted, removed), errors.Join(errs...)
}

// finish ends the work in order. It reads the streams while the queue waits for its delayed messages.
func (w *workload) finish(ctx context.Context) error {
	w.calm.Store(true)
	w.writers.Wait()
	var errs []error
	for _, p := range w.producers {
		errs = append(errs, p.Flush(ctx))
	}
	errs = append(errs, w.readStreams(ctx), eventually(ctx, w.transactions.Done), eventually(ctx, w.queue.Done))
	w.stop()
	closed := func(context.Context) error { return w.transactions.Closed(w.client) }
	return errors.Join(append(errs, eventually(ctx, closed))...)
}

// checkTable checks the compacted topic, and returns how many records compaction has removed.
func (w *workload) checkTable(ctx context.Context) (int, error) {
	var log []*client.Record
	_, err := w.read(ctx, history.Partition{Topic: w.table.Topic}, func(r *client.Record) { log = append(log, r) })
	if err != nil {
		return 0, err
	}
	counts, err := w.table.Check(ctx, w.client.Keys(w.table.Topic), log)
	return counts["compacted records of keys"], err
}

func (w *workload) readStreams(ctx context.Context) error {
	for _, s := range w.streams {
		for id := range s.partitions {
			final, err := w.readAs(ctx, history.Partition{Topic: s.topic, ID: id}, digest)
			if err != nil {
				return err
			}
			w.rec.Final(final)
		}
	}
	return nil
}

func (w *workload) readValues(ctx context.Context, p history.Partition) (history.Final, error) {
	return w.readAs(ctx, p, func(r *client.Record) string { return string(r.Value) })
}

func (w *workload) readAs(
	ctx context.Context, p history.Partition, name func(*client.Record) string,
) (history.Final, error) {
	final := history.Final{Partition: p}
	start, err := w.read(ctx, p, func(r *client.Record) {
		final.Records = append(final.Records, history.Read{Offset: r.Offset, Value: name(r)})
	})
	if p.Topic == working.Jobs { // only the queue may delete records
		final.LogStart = start
	}
	if err != nil {
		return final, fmt.Errorf("reading %s back: %w", p, err)
	}
	return final, nil
}

// read calls each for all records of a partition, and returns the offset at which it starts.
func (w *workload) read(ctx context.Context, p history.Partition, each func(*client.Record)) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	tp := client.TopicPartition{Topic: p.Topic, Partition: p.ID}
	start := w.client.Admin().ListOffsets(ctx, map[client.TopicPartition]client.Position{tp: client.Earliest()})[tp]
	end := w.client.Admin().ListOffsets(ctx, map[client.TopicPartition]client.Position{tp: client.Latest()})[tp]
	if err := errors.Join(start.Err, end.Err); err != nil {
		return 0, err
	}
	k, err := w.client.NewConsumer()
	if err != nil {
		return 0, err
	}
	defer func() { _ = k.Close() }()
	if err := k.Assign(client.Assignment{Topic: p.Topic, Partition: p.ID, Start: client.Earliest()}); err != nil {
		return 0, err
	}
	for next := start.Offset; next < end.Offset; {
		records, err := k.Poll(ctx)
		if err != nil {
			return 0, err
		}
		for _, r := range records {
			each(r)
			next = r.Offset + 1
		}
	}
	return start.Offset, nil
}
