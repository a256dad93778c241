package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/client"
)

// results compares what comes with what is expected.
type results struct {
	want     map[window]sum
	seen     map[window]bool // by the reader alone
	count    atomic.Int64
	complete chan struct{} // closed when all are there
	ends     int           // last records, by the reader alone
	ended    chan struct{} // closed when there is nothing behind them
}

func newResults(want map[window]sum) *results {
	return &results{want: want, seen: map[window]bool{}, complete: make(chan struct{}), ended: make(chan struct{})}
}

// add takes one result, which must be right and the only one for its window.
func (r *results) add(topic, airport, text string) error {
	if airport == nowhere {
		if r.ends++; r.ends == len(resultPartitions()) {
			close(r.ended)
		}
		return nil
	}
	w, s, err := parseResult(topic, airport, text)
	if err != nil {
		return err
	}
	want, ok := r.want[w]
	switch {
	case !ok:
		return fmt.Errorf("%s: %s has a result for a window that there is not: %s", topic, airport, text)
	case r.seen[w]:
		return fmt.Errorf("%s: %s has two results for one window: %s", topic, airport, text)
	case s != want:
		return fmt.Errorf("%s: %s: %s instead of %+v", topic, airport, text, want)
	}
	r.seen[w] = true
	if r.count.Add(1) == int64(len(r.want)) {
		close(r.complete)
	}
	return nil
}

// read reads the committed results until ctx ends.
func (p *play) read(ctx context.Context, r *results) error {
	var all []client.Assignment
	for _, tp := range resultPartitions() {
		all = append(all, client.Assignment{Topic: tp.Topic, Partition: tp.Partition, Start: client.Earliest()})
	}
	c, err := p.client.NewConsumer(client.WithReadCommitted())
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	if err := c.Assign(all...); err != nil {
		return err
	}
	for {
		records, err := c.Poll(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil && !client.IsRetriable(err) {
			return err
		}
		for _, record := range records {
			if err := r.add(record.Topic, string(record.Key), string(record.Value)); err != nil {
				return err
			}
		}
	}
}

// end writes a last record into each partition of the results, and waits until the reader has come to all of them.
func (p *play) end(ctx context.Context, r *results) error {
	producer, err := p.client.NewProducer(client.WithPartitioner(client.Manual()))
	if err != nil {
		return err
	}
	for _, tp := range resultPartitions() {
		record := &client.Record{Topic: tp.Topic, Partition: tp.Partition, Key: []byte(nowhere)}
		if err := producer.Produce(ctx, record); err != nil {
			return errors.Join(err, producer.Close(ctx))
		}
	}
	select {
	case <-r.ended:
	case <-ctx.Done():
		err = fmt.Errorf("reading the last results: %w", context.Cause(ctx))
	}
	return errors.Join(err, producer.Close(ctx))
}

func resultPartitions() (all []client.TopicPartition) {
	for _, topic := range []string{byDay, inSixHours, inBusyPeriods} {
		for part := range int32(partitions) {
			all = append(all, client.TopicPartition{Topic: topic, Partition: part})
		}
	}
	return all
}

// latest tells of the last day of the busiest airports.
func latest(want map[window]sum) (lines []string) {
	var newest int64
	for w := range want {
		if w.topic == byDay {
			newest = max(newest, w.start)
		}
	}
	type line struct {
		airport string
		sum     sum
	}
	var found []line
	for w, s := range want {
		if w.topic == byDay && w.start == newest {
			found = append(found, line{w.airport, s})
		}
	}
	slices.SortFunc(found, func(a, b line) int { return int(b.sum.flights - a.sum.flights) })
	for _, l := range found[:min(5, len(found))] {
		lines = append(lines, fmt.Sprintf("%s %s: %d flights, %.1f minutes late on average, %d at worst",
			time.UnixMilli(newest).UTC().Format(time.DateOnly), l.airport, l.sum.flights,
			float64(l.sum.minutes)/float64(l.sum.flights), l.sum.worst))
	}
	return lines
}
