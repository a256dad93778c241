package streams

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
	"github.com/flotilla-log/flotilla/proto/record"
)

// recordOverheadBytes is the most that a record without headers needs beside its key and value.
const recordOverheadBytes = 24

// Entry is a record to put. Hash chooses its shard.
type Entry struct {
	Hash       shard.Key
	Key, Value []byte
}

// PutResult is the outcome of an Entry. After an error it is not stored, unless anywhere.OutcomeUnknown says otherwise.
type PutResult struct {
	Shard  shard.ID
	Offset record.Offset
	Err    error
}

// Put stores each entry at most once. Entries with the same hash key keep their order within a call, and between calls
// that do not overlap. Put waits for elections, and for the children of a shard that has closed.
func Put(ctx context.Context, b api.Broker, s *Stream, entries []Entry) []PutResult {
	p := putter{broker: b, stream: s, entries: entries, results: make([]PutResult, len(entries))}
	left := make([]int, len(entries))
	for i := range left {
		left[i] = i
	}
	for began := time.Now(); ; {
		p.route(ctx, left)
		left = slices.DeleteFunc(left, func(i int) bool { return !errors.Is(p.results[i].Err, shard.ErrClosed) })
		if len(left) == 0 {
			return p.results
		}
		if err := p.awaitTable(ctx, began); err != nil {
			p.fail(left, err)
			return p.results
		}
	}
}

// putter is one call of Put. Its methods take ascending indexes into entries and results.
type putter struct {
	broker  api.Broker
	stream  *Stream
	entries []Entry
	results []PutResult
}

func (p *putter) fail(indexes []int, err error) {
	for _, i := range indexes {
		p.results[i] = PutResult{Err: err}
	}
}

// awaitTable waits for a newer table than the one that led to a closed shard.
func (p *putter) awaitTable(ctx context.Context, began time.Time) error {
	for {
		changed := p.broker.MetadataChanged()
		s, err := refresh(ctx, p.broker, p.stream)
		if err != nil || s.Revision > p.stream.Revision {
			p.stream = s
			return err
		}
		if !pause(ctx, began, changed) {
			return api.Errorf(api.CodeLeaderNotAvailable, "stream %q is being resharded: try again shortly", s.Name)
		}
	}
}

func (p *putter) route(ctx context.Context, indexes []int) {
	open, byShard := p.stream.Open(), map[int][]int{}
	for _, i := range indexes {
		at := shard.Locate(open, p.entries[i].Hash)
		byShard[at] = append(byShard[at], i)
	}
	var wg panics.WaitGroup
	for at, indexes := range byShard {
		wg.Go(func() { p.send(ctx, open[at], indexes) })
	}
	wg.Wait()
}

// send appends one batch after the other, so that none overtakes one that the caller will retry.
func (p *putter) send(ctx context.Context, to shard.Shard, indexes []int) {
	for len(indexes) > 0 {
		n, size := p.nextBatch(indexes)
		base, err := p.append(ctx, to, indexes[:n], size)
		for j, i := range indexes[:n] {
			p.results[i] = PutResult{Shard: to.ID, Offset: base + record.Offset(j), Err: err}
		}
		indexes = indexes[n:]
		if anywhere.OutcomeUnknown(err) {
			err = api.Errorf(api.CodeLeaderNotAvailable, "the record was not sent, because an earlier one failed")
		}
		if err != nil && api.CodeOf(err) != api.CodeMessageTooLarge {
			p.fail(indexes, err)
			return
		}
	}
}

// nextBatch returns how many entries fit into a batch, at least one, and an upper bound of its size.
func (p *putter) nextBatch(indexes []int) (n, size int) {
	for size = record.HeaderSize; n < len(indexes); n++ {
		e := &p.entries[indexes[n]]
		grown := size + recordOverheadBytes + len(e.Key) + len(e.Value)
		if n > 0 && grown > p.stream.MaxBatchBytes {
			break
		}
		size = grown
	}
	return n, size
}

func (p *putter) append(ctx context.Context, to shard.Shard, indexes []int, size int) (record.Offset, error) {
	builder, now := record.NewBuilder(record.BuilderOptions{}), time.Now().UnixMilli()
	builder.Use(make([]byte, 0, size))
	for _, i := range indexes {
		e := &p.entries[i]
		if err := builder.Append(record.Record{Timestamp: now, Key: e.Key, Value: e.Value}); err != nil {
			return 0, api.Errorf(api.CodeMessageTooLarge, "%w", err)
		}
	}
	batch, err := builder.Take()
	if err != nil {
		return 0, err
	}
	req := api.AppendRequest{TopicPartition: partitionOf(p.stream, &to), TopicID: p.stream.TopicID[:], Batch: batch,
		ShardEpoch: to.ID.OpenEpoch()}
	done := make(chan PutResult, 1)
	anywhere.Append(ctx, p.broker, req, func(res api.AppendResult, err error) {
		done <- PutResult{Offset: res.BaseOffset, Err: err}
	})
	res := <-done // also after ctx has ended: the caller accounts for the batch's memory until then
	return res.Offset, res.Err
}
