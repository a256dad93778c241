package client

import (
	"context"
	"errors"
	"fmt"
)

// Consume takes one record at a time from the consumer's buffer. That record enters delivered and processed only when
// its handler has returned nil, so no commit can include it earlier, whoever makes the commit.

var errConsuming = errors.New(
	"client: Consume is running, which excludes Poll, Rewind, another Consume and offsets in transactions")

// currentRecord describes the record that the handler has. The handler may change the Record itself.
type currentRecord struct {
	active bool // false between records, and after the partition was dropped
	sought bool // Seek was called for the partition meanwhile
	tp     TopicPartition
	offset int64
	next   Commit // to commit if the handler succeeds
}

func (c *currentRecord) in(tp TopicPartition) bool { return c.active && c.tp == tp }

// Consume calls handle for one record at a time, in order within each partition, and commits only the records for which
// handle has returned nil. Automatic commits, Commit and Close include no others either. Delivery is at least once.
//
// Consume returns nil when ctx ends, and ErrClosed after Close. Both also end the handler's context. An error of the
// handler, or an error of Poll that is not retriable, ends Consume and is returned. A panic reaches the caller. The
// record that has failed is delivered again: by the next call, or to the partition's next owner.
//
// Consume waits for a topic that does not exist and for brokers that are down, and says why as WithOnWait describes. If
// a deadline passes and the client has only ever been refused, as at a Kafka port, Consume returns that reason.
//
// Consume commits at the interval of WithAutoCommit, or after every record if that is 0. It also commits before it
// gives up a partition, and before it returns or panics. These commits outlast ctx by up to the request timeout, and a
// failure of the last one is returned.
//
// Rebalances, Pause and Seek take effect between two records. Poll, Rewind, Transaction.CommitOffsets and another
// Consume fail while Consume runs. Records that an earlier Poll has returned count as handled.
func (g *GroupConsumer) Consume(ctx context.Context, handle func(context.Context, *Record) error) (err error) {
	if err := g.beginConsuming(); err != nil {
		return err
	}
	defer func() {
		if failed := g.endConsuming(context.WithoutCancel(ctx)); failed != nil {
			err = errors.Join(err, fmt.Errorf("commit the handled records: %w", failed))
		}
	}()
	running, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(g.ctx, cancel)()
	handle = g.client.cfg.tracing.consume(handle)
	for err == nil {
		err = g.consumeOne(running, handle)
	}
	interrupted := errors.Is(err, running.Err()) || errors.Is(err, context.Cause(running)) || errors.Is(err, ErrClosed)
	switch {
	case interrupted && ctx.Err() != nil:
		g.checkTopics() // a short call may end before the first heartbeat has explained a missing topic
		return g.client.consumeError(ctx)
	case interrupted && g.ctx.Err() != nil:
		return ErrClosed
	}
	return err
}

func (g *GroupConsumer) beginConsuming() error {
	if !g.consuming.CompareAndSwap(false, true) {
		return errConsuming
	}
	g.pollMu.Lock()
	defer g.pollMu.Unlock()
	g.settle()
	return nil
}

func (g *GroupConsumer) endConsuming(ctx context.Context) error {
	defer g.consuming.Store(false)
	g.putBack()
	return g.flush(ctx, nil, true)
}

// consumeOne waits for a record and handles it. An error ends Consume.
func (g *GroupConsumer) consumeOne(ctx context.Context, handle func(context.Context, *Record) error) error {
	r, err := g.nextRecord(ctx)
	if IsRetriable(err) {
		g.client.cfg.logger.Warn("cannot read a partition; will retry", "group", g.group, "error", err)
		return nil
	}
	if err != nil {
		return err
	}
	tp, offset := r.TopicPartition(), r.Offset
	if err := handle(ctx, r); err != nil {
		return fmt.Errorf("%v: handle offset %d: %w", tp, offset, err)
	}
	g.markHandled()
	if g.cfg.autoCommit > 0 {
		return nil
	}
	err = g.flush(context.WithoutCancel(ctx), nil, false)
	if err != nil { // the next commit includes the record
		g.client.warnOfLoss(err, "automatic commit failed", "group", g.group)
	}
	return nil
}

func (g *GroupConsumer) nextRecord(ctx context.Context) (*Record, error) {
	g.pollMu.Lock()
	defer g.pollMu.Unlock()
	rs, err := g.poll(ctx, g.gatherOne)
	if err != nil {
		return nil, err
	}
	return rs[0], nil
}

// gatherOne is gather for Consume.
func (g *GroupConsumer) gatherOne() ([]*Record, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	rs, err := g.consumer.gather(1)
	for _, r := range rs {
		g.endSeek(r)
		g.current = currentRecord{active: true, tp: r.TopicPartition(), offset: r.Offset, next: r.commit()}
	}
	return rs, err
}

func (g *GroupConsumer) markHandled() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if c := g.current; c.active {
		g.delivered[c.tp], g.processed[c.tp] = c.next, c.next
	}
	g.current.active = false
}

// putBack makes an unfinished record the next one of its partition, unless Seek has chosen another.
func (g *GroupConsumer) putBack() {
	g.mu.Lock()
	defer g.mu.Unlock()
	c := g.current
	g.current.active = false
	if !c.active || c.sought {
		return
	}
	// With first, a group that began at the end commits this position even if it has handled nothing.
	_, first := g.consumer.beginning(c.tp)
	_ = g.consumer.Assign(Assignment{ // fails only when closed
		Topic: c.tp.Topic, Partition: c.tp.Partition, Start: AtOffset(c.offset), id: c.next.partition, first: first,
	})
}
