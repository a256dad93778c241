package main

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
	"github.com/flotilla-log/flotilla/scripts/measure"
)

// attemptsMax bounds the repetitions of one batch.
const attemptsMax = 5

// produce commits each batch once. Every fourth batch is also written in a transaction that aborts.
func (t *trial) produce(ctx context.Context) (err error) {
	p, err := t.client.NewProducer(client.WithTransactionalID(topic), client.WithPartitioner(client.ByKey()))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Close(ctx)) }()
	for batch := range batches {
		if err := t.prepare(ctx, batch); err != nil {
			return err
		}
		outcomes := []bool{true}
		if batch%4 == 3 {
			outcomes = []bool{false, true}
		}
		if err := t.writeBatch(ctx, p, batch, outcomes); err != nil {
			return fmt.Errorf("batch %d: %w", batch, err)
		}
		if err := measure.Pause(ctx, batchPause); err != nil {
			return err
		}
	}
	return nil
}

// writeBatch runs one transaction for each outcome, where true is a commit. It repeats those that fail.
func (t *trial) writeBatch(ctx context.Context, p *client.Producer, batch int, outcomes []bool) error {
	for attempt := 0; len(outcomes) > 0; attempt++ {
		records, err := t.recordsOf(batch)
		if err != nil {
			return err
		}
		tx, err := p.BeginTransaction(ctx)
		if err != nil {
			return err
		}
		failure := p.Produce(ctx, records...)
		if attempt == 0 {
			if err := t.disturb(ctx, batch); err != nil {
				return err
			}
		}
		if failure == nil {
			failure = t.end(ctx, tx, outcomes[0], len(records))
		}
		if failure == nil {
			outcomes = outcomes[1:]
			continue
		}
		failure = errors.Join(failure, tx.Abort(ctx))
		if attempt >= attemptsMax {
			return failure
		}
		t.tell("A transaction has failed, and is repeated: %v", failure)
	}
	return nil
}

func (t *trial) end(ctx context.Context, tx *client.Transaction, commit bool, records int) error {
	if !commit {
		t.aborted += records
		return tx.Abort(ctx)
	}
	err := tx.Commit(ctx)
	for client.IsRetriable(err) && measure.Pause(ctx, retryPause) == nil {
		err = tx.Commit(ctx)
	}
	if err == nil {
		t.committed += records
	}
	return err
}

// recordsOf returns the records of a batch. Every tenth flight keeps the first schema, as if one producer were older.
func (t *trial) recordsOf(batch int) (records []*client.Record, _ error) {
	add := func(f flight, value []byte) {
		records = append(records, &client.Record{Topic: topic, Key: []byte(f.Origin), Value: value,
			Timestamp: f.departure, Headers: []client.Header{{Key: "batch", Value: fmt.Append(nil, batch)}}})
	}
	flights := t.flights[len(t.flights)*batch/batches : len(t.flights)*(batch+1)/batches]
	for i, f := range flights {
		version := len(t.schemas) - 1
		if i%10 == 0 {
			version = 0
		}
		value, err := t.encode(f, version)
		if err != nil {
			return nil, err
		}
		add(f, value)
		if batch%20 == 7 && i == len(flights)/2 {
			add(f, []byte("no Avro"))
			add(f, value[:len(value)-1])
			add(f, append(schemaid.Append(nil, schemaid.ID{Number: math.MaxInt32}, nil), 0))
			add(f, nil) // a tombstone, which is no error
		}
	}
	return records, nil
}
