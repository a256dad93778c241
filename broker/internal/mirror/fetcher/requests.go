package fetcher

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	fetchBytes     = 16 << 20
	partitionBytes = 8 << 20
	lookupBytes    = 1 << 20

	// fetchByID is the first version of Fetch that names topics by their IDs.
	fetchByID = 13
	// magicPosition is the same in all of Kafka's message formats.
	magicPosition = 16

	latestOffset, earliestOffset = -1, -2
)

var errUnanswered = errors.New("the source's response lacks the partition")

// position is where to fetch.
type position struct {
	location
	offset record.Offset
}

// chunk is one partition's part of a fetch response.
type chunk struct {
	sample
	start   record.Offset // the source's log start; -1: unknown
	batches [][]byte      // whole, but not validated
	last    record.Header
	bytes   int
	aborted []record.AbortedTransaction
	err     error
}

// fetch sends req for positions of one leader, and returns a chunk for each. s may be nil.
func (l *link) fetch(
	ctx context.Context, to kmsg.Requestor, s *fetchSession, req *kmsg.FetchRequest, positions []position,
) []chunk {
	req.ReplicaID, req.MinBytes = -1, 1
	maxBytes := min(partitionBytes, req.MaxBytes)
	topics := map[location]int{}
	for _, p := range s.begin(req, positions, maxBytes) {
		key := location{topic: p.topic, id: p.id}
		i, found := topics[key]
		if !found {
			i, topics[key] = len(req.Topics), len(req.Topics)
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: p.topic, TopicID: p.id})
		}
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition, part.CurrentLeaderEpoch, part.FetchOffset = p.partition, p.epoch, int64(p.offset)
		part.PartitionMaxBytes = maxBytes
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, part)
	}
	sent := time.Now() // the response's arrival would leave its transfer out of the lag
	resp, err := req.RequestWith(ctx, to)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	unchanged, err := s.end(resp, err)
	chunks := make([]chunk, len(positions))
	if err != nil {
		for i := range chunks {
			chunks[i].err = err
		}
		return chunks
	}
	answers, size := indexAnswers(resp)
	l.throttle.charge(size)
	for i, p := range positions {
		key := location{topic: p.topic, partition: p.partition}
		if resp.Version >= fetchByID {
			key.topic, key.id = "", p.id
		}
		switch answer := answers[key]; {
		case answer != nil:
			chunks[i] = parseChunk(answer)
			s.remember(p, &chunks[i])
		case unchanged:
			chunks[i] = s.repeat(p)
		default:
			chunks[i].err = errUnanswered
		}
		chunks[i].at = sent
	}
	return chunks
}

func indexAnswers(resp *kmsg.FetchResponse) (answers map[location]*kmsg.FetchResponseTopicPartition, size int) {
	answers = map[location]*kmsg.FetchResponseTopicPartition{}
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			answers[location{topic: t.Topic, id: t.TopicID, partition: p.Partition}] = p
			size += len(p.RecordBatches)
		}
	}
	return answers, size
}

// parseChunk copies the batches, because a cached log entry would otherwise keep the whole response in memory. It
// reports a bad batch only when that is the first, so that the batches before it are mirrored.
func parseChunk(p *kmsg.FetchResponseTopicPartition) chunk {
	c := chunk{sample: sample{end: record.Offset(p.HighWatermark)}, start: record.Offset(p.LogStartOffset),
		err: kerr.ErrorForCode(p.ErrorCode)}
	if c.err != nil {
		return c
	}
	if b := p.RecordBatches; len(b) > magicPosition && b[magicPosition] != record.Magic {
		return chunk{err: stopf("the source has messages of format v%d, and only v2 can be mirrored", b[magicPosition])}
	}
	for rest := p.RecordBatches; len(rest) > 0; {
		batch, after, err := record.Next(rest)
		if err != nil {
			if len(c.batches) == 0 && !errors.Is(err, io.ErrUnexpectedEOF) { // Kafka cuts the last batch off
				c.err = err
			}
			break
		}
		h, _ := record.ParseHeader(batch)
		// The CRC does not cover the base offset, and a wrong one would leave a hole for good. Kafka reads its high
		// watermark before the batches, so these may continue beyond it.
		if h.BaseOffset < 0 || h.BaseOffset > c.end || len(c.batches) > 0 && h.BaseOffset < c.last.Next() {
			return chunk{err: fmt.Errorf("%w: offset %d is out of order, or beyond the source's end at %d",
				record.ErrCorrupt, h.BaseOffset, c.end)}
		}
		c.batches, c.last, c.bytes, rest = append(c.batches, bytes.Clone(batch)), h, c.bytes+len(batch), after
		c.end = max(c.end, h.Next())
	}
	for _, a := range p.AbortedTransactions {
		c.aborted = append(c.aborted,
			record.AbortedTransaction{ProducerID: a.ProducerID, FirstOffset: record.Offset(a.FirstOffset)})
	}
	return c
}

// readCommitted fetches once, without waiting for records.
func (l *link) readCommitted(ctx context.Context, p position) chunk {
	req := kmsg.NewPtrFetchRequest()
	req.IsolationLevel, req.MaxBytes = 1, l.throttle.wait(ctx, lookupBytes)
	c := l.fetch(ctx, l.lookups.Broker(int(p.leader)), nil, req, []position{p})[0]
	if c.err != nil {
		_, _ = l.lookups.Metadata(ctx, []string{}) // the broker may have another address
	}
	return c
}

// listOffset returns the source's latestOffset or earliestOffset.
func (l *link) listOffset(ctx context.Context, at location, which int64) (record.Offset, error) {
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.Partition, part.CurrentLeaderEpoch, part.Timestamp = at.partition, at.epoch, which
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	req.Topics = []kmsg.ListOffsetsRequestTopic{
		{Topic: at.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{part}},
	}
	resp, err := req.RequestWith(ctx, l.polls.Broker(int(at.leader)))
	if err != nil {
		return 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, errUnanswered
	}
	answer := resp.Topics[0].Partitions[0]
	if answer.ErrorCode == 0 && answer.Offset < 0 {
		return 0, kerr.OffsetNotAvailable
	}
	return record.Offset(answer.Offset), kerr.ErrorForCode(answer.ErrorCode)
}
