package sessions

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// clockSkew is how far the brokers' clocks may have differed during a backup.
	clockSkew   = 10 * time.Minute
	searchBytes = 1 << 20
)

// findRestored looks for an outbox's batch in the log. A backup can have the batch in both places, and a restored
// partition has forgotten its producers, so it would store the batch again. Only an outbox's first batch in a term can
// be affected.
func (c *coordinator) findRestored(
	ctx context.Context, in *rules.Source, producer api.ProducerID, messages []*mqtt.Message,
) (offset record.Offset, found bool, err error) {
	if _, done := c.searched.Load(in.ID); done || in.Of.Origin == nil {
		return 0, false, nil
	}
	if oldest(messages).Sub(time.UnixMilli(in.Of.Origin.TimeMs)) <= clockSkew {
		offset, found, err = c.findBatch(ctx, in, producer, earliestTimestamp(in, messages))
	}
	if err != nil { // always retriable: a failed read must not discard the batch
		return 0, false, api.Errorf(api.CodeLeaderNotAvailable, "searching a restored partition: %v", err)
	}
	if !found {
		c.searched.Store(in.ID, true)
	}
	return offset, found, nil
}

func oldest(messages []*mqtt.Message) time.Time {
	return slices.MinFunc(messages, func(a, b *mqtt.Message) int { return a.Time.Compare(b.Time) }).Time
}

// earliestTimestamp is the lowest timestamp that a partition can have given to any of the messages.
func earliestTimestamp(in *rules.Source, messages []*mqtt.Message) time.Time {
	if in.Of.Config().LogAppendTime {
		return oldest(messages).Add(-clockSkew)
	}
	return oldest(messages)
}

// findBatch returns the offset of the batch with a producer ID and epoch, whose timestamps are not before since.
func (c *coordinator) findBatch(
	ctx context.Context, in *rules.Source, producer api.ProducerID, since time.Time,
) (record.Offset, bool, error) {
	first, err := c.Log.ListOffsetAnywhere(ctx, in.TopicPartition,
		api.Position{Kind: api.PositionTimestamp, Timestamp: since.UnixMilli()})
	if err != nil || first.Offset < 0 {
		return 0, false, err
	}
	end, err := c.Log.ListOffsetAnywhere(ctx, in.TopicPartition, api.Position{Kind: api.PositionLatest})
	if err != nil {
		return 0, false, err
	}
	for next := first.Offset; next < end.Offset; {
		read, err := c.readUncommitted(ctx, in, next)
		if err != nil {
			return 0, false, err
		}
		for _, batch := range read.Batches {
			h, err := record.ParseHeader(batch)
			if err != nil {
				return 0, false, err
			}
			if h.ProducerID == producer.ID && h.ProducerEpoch == producer.Epoch {
				return h.BaseOffset, true, nil
			}
		}
		next = max(next, read.Next)
	}
	return 0, false, nil
}

func (c *coordinator) readUncommitted(ctx context.Context, from *rules.Source, at record.Offset) (record.Read, error) {
	ctx, cancel := c.attempt(ctx, from.TopicPartition, pollWait+attemptTimeout)
	defer cancel()
	results, err := anywhere.Fetch(ctx, c.Log, api.FetchRequest{MaxBytes: searchBytes, MaxWait: pollWait,
		Partitions: []api.FetchPartition{
			{TopicPartition: from.TopicPartition, ID: from.PartitionID(), Offset: at, MaxBytes: searchBytes}}})
	if err != nil {
		return record.Read{}, err
	}
	return results[0].Read, cmp.Or(results[0].Err, ctx.Err())
}
