package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/client"
)

// row is a row of the table by column name. A column that is null may be absent.
type row = map[string]any

// consume returns the row for each record that a read_committed consumer reads.
func (t *trial) consume(ctx context.Context) (rows []row, _ error) {
	for partition := range int32(partitions) {
		records, err := t.read(ctx, client.TopicPartition{Topic: topic, Partition: partition})
		if err != nil {
			return nil, fmt.Errorf("partition %d: %w", partition, err)
		}
		for _, r := range records {
			row, failed := t.rowOf(r)
			rows = append(rows, row)
			if failed {
				t.errorRows++
			}
		}
	}
	t.rows = len(rows)
	return rows, nil
}

// read polls with a timeout, because the partition ends with a marker, for which Poll does not return.
func (t *trial) read(ctx context.Context, tp client.TopicPartition) (all []*client.Record, err error) {
	end := t.client.Admin().ListOffsets(ctx, map[client.TopicPartition]client.Position{tp: client.Latest()})[tp]
	if end.Err != nil {
		return nil, end.Err
	}
	consumer, err := t.client.NewConsumer(client.WithReadCommitted())
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, consumer.Close()) }()
	err = consumer.Assign(client.Assignment{Topic: tp.Topic, Partition: tp.Partition, Start: client.Earliest()})
	if err != nil {
		return nil, err
	}
	for next := int64(0); next < end.Offset && ctx.Err() == nil; next, _ = consumer.Position(tp) {
		polling, cancel := context.WithTimeout(ctx, retryPause)
		records, err := consumer.Poll(polling)
		cancel()
		if err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return nil, err
		}
		all = append(all, records...)
	}
	return all, ctx.Err()
}

// rowOf returns the row of a record. In place of an error's text, it has true.
func (t *trial) rowOf(r *client.Record) (_ row, failed bool) {
	var headers []row
	for _, h := range r.Headers {
		headers = append(headers, row{"key": h.Key, "value": h.Value})
	}
	about := row{"partition": r.Partition, "offset": r.Offset, "timestamp": r.Timestamp.UTC(), "key": r.Key,
		"headers": headers}
	if r.Value == nil {
		return row{"flotilla": about}, false
	}
	fields, ok := t.decode(r.Value)
	if !ok {
		about["error"], about["raw"] = true, r.Value
		return row{"flotilla": about}, true
	}
	fields["flotilla"] = about
	return fields, false
}
