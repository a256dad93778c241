package httpapi

import (
	"context"
	"errors"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/keyhash"
)

const (
	// recordsMax bounds the records of a request.
	recordsMax = 250_000
	// batchBytes is the size at which a partition's next record begins another batch.
	batchBytes = 1 << 20
)

// batch is records of a request that are stored together or not at all.
type batch struct {
	partition int32
	builder   *record.Builder
	indexes   []int32 // of its records in the body
	ctx       context.Context
	cancel    context.CancelFunc
	offset    record.Offset
	err       error
}

// bulk sorts the records of a request into batches.
type bulk struct {
	topic    api.TopicMetadata
	limit    int   // max.message.bytes
	fixed    int64 // the partition in the query, or -1
	keyless  int32 // the partition for records without a key, which thereby keep their order
	expected *record.Offset
	share    int // the expected bytes of one partition, if the body is spread evenly

	keepPartitions bool // of exported records
	warnings       produceWarnings

	batches []*batch
	open    []*batch // by partition
	starts  []int32  // of the records in the body, in bytes
}

// produce checks the whole body before it stores any of it.
func (q *request) produce() error {
	p, err := q.newBulk()
	if err != nil {
		return err
	}
	valuesOnly, now := q.valuesOnly(), q.server.host.Now().UnixMilli()
	text, err := q.items(bodyBytesMax, recordsMax, func(it *item) error {
		if valuesOnly {
			return p.add(it, p.fixed, record.Record{Value: it.raw, Timestamp: now})
		}
		f := it.fields(recordFields)
		if f.err != nil && it.isExported() {
			return p.addExported(it, now)
		}
		r, partition := f.content(), f.number("partition", p.fixed, 0, int64(len(p.open)-1))
		if p.fixed >= 0 && partition != p.fixed {
			f.refuse("partition", "differs from the partition in the URL")
		}
		r.Timestamp = q.recordTime(&f, now, &p.warnings)
		if f.err != nil {
			return f.err
		}
		return p.add(it, partition, r)
	})
	if err != nil {
		return err
	}
	p.store(q.ctx, q.broker)
	report, failed := p.report()
	p.warnings.addTo(report, q)
	if failed == nil {
		return q.reply(http.StatusOK, report)
	}
	refusal, culprit := recordProblem(failed.err)
	if culprit < 0 && len(failed.indexes) > 1 {
		refusal.detail = "in the batch that begins here: " + refusal.detail
	}
	index := failed.indexes[min(max(culprit, 0), len(failed.indexes)-1)]
	maps.Copy(refusal.more, report)
	return refusal.of(text, int(index), int(p.starts[index]))
}

func (q *request) newBulk() (*bulk, error) {
	t, err := q.topic()
	if err != nil {
		return nil, err
	}
	n := len(t.Partitions)
	p := &bulk{topic: t, limit: q.server.host.MaxBatchBytes(t.ID), open: make([]*batch, n),
		fixed: q.number("partition", -1, 0, int64(n-1)), keyless: anyPartition(t), share: int(max(q.ContentLength, 0)) / n}
	p.keepPartitions = q.choice("keep_partitions", "false", "true") == "true"
	if offset := q.number("expected_offset", -1, 0, math.MaxInt64); offset >= 0 {
		if p.expected = new(record.Offset(offset)); p.fixed < 0 && n > 1 {
			return nil, invalid("partition", "is required with expected_offset")
		}
	}
	return p, nil
}

// anyPartition prefers a partition that has a leader.
func anyPartition(t api.TopicMetadata) int32 {
	first := rand.IntN(len(t.Partitions))
	for i := range t.Partitions {
		if p := t.Partitions[(first+i)%len(t.Partitions)]; p.Leader != api.NoBroker {
			return p.Partition
		}
	}
	return int32(first)
}

// partitionFor chooses as Kafka's Java client does, unless the topic names another partitioner.
func partitionFor(asked int64, key []byte, t *api.TopicMetadata, keyless int32) int32 {
	switch {
	case asked >= 0:
		return int32(asked)
	case key != nil:
		return keyhash.Partition(t.KeyPartitioner, key, int32(len(t.Partitions)))
	}
	return keyless
}

func (p *bulk) add(it *item, asked int64, r record.Record) error {
	partition := partitionFor(asked, r.Key, &p.topic, p.keyless)
	b := p.open[partition]
	if b == nil || p.expected == nil && b.builder.Size() >= batchBytes || b.builder.Append(r) != nil {
		if b != nil && p.expected != nil {
			return api.Errorf(api.CodeMessageTooLarge,
				"a conditional append is one batch, and this one exceeds the topic's max.message.bytes of %d", p.limit)
		}
		b = &batch{partition: partition, builder: record.NewBuilder(record.BuilderOptions{MaxBytes: p.limit})}
		b.builder.Use(make([]byte, 0, min(p.share+p.share/8+record.HeaderSize, p.limit, batchBytes)))
		if b.builder.Append(r) != nil {
			return recordTooLarge(p.limit)
		}
		p.open[partition], p.batches = b, append(p.batches, b)
	}
	b.indexes, p.starts = append(b.indexes, int32(it.index)), append(p.starts, int32(it.at))
	return nil
}

func recordTooLarge(limit int) error {
	return api.Errorf(api.CodeMessageTooLarge, "the record exceeds the topic's max.message.bytes of %d", limit)
}

// store sends no more batches to a partition after one has failed there.
func (p *bulk) store(ctx context.Context, log api.Log) {
	byPartition := map[int32][]*batch{}
	for _, b := range p.batches {
		byPartition[b.partition] = append(byPartition[b.partition], b)
	}
	var wg sync.WaitGroup
	wg.Add(len(p.batches))
	for partition, batches := range byPartition {
		for _, b := range batches {
			b.ctx, b.cancel = context.WithCancel(ctx)
			defer b.cancel()
		}
		req := api.AppendRequest{TopicPartition: api.TopicPartition{Topic: p.topic.Name, Partition: partition},
			TopicID: p.topic.ID[:], Expected: p.expected}
		for i, b := range batches {
			req.Batch, _ = b.builder.Take() // it has a record, and any compression has been tried
			anywhere.Append(b.ctx, log, req, func(res api.AppendResult, err error) {
				if b.offset, b.err = res.BaseOffset, err; err != nil && b.ctx.Err() == nil {
					for _, later := range batches[i+1:] {
						later.cancel()
					}
				}
				wg.Done()
			})
		}
	}
	wg.Wait()
}

// report also returns the batch that decides the status: the first with an unknown outcome, or else with an error.
func (p *bulk) report() (_ object, failed *batch) {
	stored, list := 0, make([]object, len(p.batches))
	for i, b := range p.batches {
		list[i] = outcome(b.partition, b.offset, b.err)
		if list[i]["indexes"] = b.indexes; b.err == nil {
			stored += len(b.indexes)
		} else if failed == nil || anywhere.OutcomeUnknown(b.err) && !anywhere.OutcomeUnknown(failed.err) {
			failed = b
		}
	}
	return object{"stored": stored, "batches": list}, failed
}

func outcome(partition int32, offset record.Offset, err error) object {
	if err == nil {
		return object{"status": "stored", "partition": partition, "offset": offset}
	}
	out := object{"status": "failed", "partition": partition, "code": api.CodeOf(err).String(), "detail": err.Error()}
	if anywhere.OutcomeUnknown(err) {
		out["status"] = "unknown"
	}
	return out
}

// recordProblem also returns the place in its batch of the record that caused an error, or -1.
func recordProblem(err error) (*problem, int) {
	p := problemOf(err)
	if rejected, ok := errors.AsType[*record.RejectedError](err); ok && len(rejected.Records) > 0 {
		p.detail = rejected.Records[0].Reason
		return p, int(rejected.Records[0].Index)
	}
	return p, -1
}
