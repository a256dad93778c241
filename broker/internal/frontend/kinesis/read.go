package kinesis

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
	"github.com/flotilla-log/flotilla/proto/record"
)

const readRecordsMax = 10_000

// readBytes is how much one response carries, unless its first record is larger.
func (s *server) readBytes() int {
	if s.front.Limited() {
		return 1 << 20
	}
	return 4 << 20
}

type startingPosition struct {
	Type           string  `is:"position"`
	SequenceNumber *string `is:"sequence"`
	Timestamp      *millis
}

// seek returns an iterator.
func (c *call) seek(ctx context.Context, s *streams.Stream, shardName string, p startingPosition) (t token, err error) {
	t = token{Use: forRecords, Stream: s.Name, TopicID: s.TopicID}
	if t.Shard, err = findShard(s, shardName); err != nil {
		return t, err
	}
	err = retry(ctx, func() (err error) {
		t.Offset, err = c.offsetOf(ctx, s, t.Shard, p)
		return err
	})
	return t, err
}

func (c *call) offsetOf(
	ctx context.Context, s *streams.Stream, id shard.ID, p startingPosition,
) (record.Offset, error) {
	if strings.HasSuffix(p.Type, "_SEQUENCE_NUMBER") != (p.SequenceNumber != nil) {
		return 0, invalidArgument.errorf(
			"AT_SEQUENCE_NUMBER and AFTER_SEQUENCE_NUMBER need a sequence number, and the other types take none.")
	}
	switch p.Type {
	case "TRIM_HORIZON":
		return s.Find(id).Start, nil // a read skips expired records
	case "LATEST":
		return streams.Seek(ctx, c.broker, s, id, api.Position{Kind: api.PositionLatest})
	case "AT_TIMESTAMP":
		if p.Timestamp == nil || *p.Timestamp > c.now() {
			return 0, invalidArgument.errorf("AT_TIMESTAMP needs a Timestamp that is not in the future.")
		}
		at := api.Position{Kind: api.PositionTimestamp, Timestamp: max(0, int64(*p.Timestamp))}
		return streams.Seek(ctx, c.broker, s, id, at)
	}
	q, ok := parseSequence(*p.SequenceNumber)
	if !ok || q.createdMs != s.CreatedMs || q.shard != id {
		return 0, invalidArgument.errorf("The sequence number %s did not come from %s of the stream %s.",
			*p.SequenceNumber, id, s.Name)
	}
	if p.Type == "AT_SEQUENCE_NUMBER" {
		return q.at(), nil
	}
	return q.after(), nil
}

type iteratorRequest struct {
	streamRef
	ShardId                string  `is:"name"`
	ShardIteratorType      string  `is:"position"`
	StartingSequenceNumber *string `is:"sequence"`
	Timestamp              *millis
	DryRun                 unsupported
}

func (c *call) getShardIterator(ctx context.Context, req *iteratorRequest) error {
	s, err := c.current(ctx, req.streamRef)
	if err != nil {
		return err
	}
	from := startingPosition{req.ShardIteratorType, req.StartingSequenceNumber, req.Timestamp}
	t, err := c.seek(ctx, s, req.ShardId, from)
	if err != nil {
		return err
	}
	return c.ok(object{"ShardIterator": t.encode(c.now())})
}

type getRecordsRequest struct {
	ShardIterator string  `is:"iterator"`
	Limit         *int    `is:"limit"`
	StreamARN     *string `is:"streamARN"`
	DryRun        unsupported
}

func (c *call) getRecords(ctx context.Context, req *getRecordsRequest) error {
	t, err := parseToken(req.ShardIterator, forRecords, c.now())
	if err != nil {
		return err
	}
	if _, err := (streamRef{&t.Stream, req.StreamARN}).name(); err != nil {
		return err
	}
	ctx, memory := c.front.Deliveries.Begin(ctx, c.readBytes())
	defer memory.Close()
	result, ended, err := c.read(ctx, &t, cmp.Or(value(req.Limit), readRecordsMax), 0)
	if err != nil {
		return err
	}
	if !ended {
		result["NextShardIterator"] = t.encode(c.now())
	}
	defer memory.Sending(frontend.ConnOf(c.r))()
	return c.ok(result)
}

type outputRecord struct {
	SequenceNumber, PartitionKey string
	ApproximateArrivalTimestamp  millis
	Data                         []byte
}

// read advances an iterator. The result has the members that GetRecords and SubscribeToShard have in common.
func (c *call) read(ctx context.Context, t *token, limit int, wait time.Duration) (_ object, ended bool, err error) {
	s, err := c.cached(ctx, streamRef{StreamName: &t.Stream},
		func(s *streams.Stream) bool { return s.TopicID == t.TopicID && s.Find(t.Shard) != nil })
	if err != nil {
		return nil, false, err
	} else if s.TopicID != t.TopicID {
		return nil, false, noStream(t.Stream)
	}
	got, err := streams.Read(ctx, c.broker, s,
		streams.ReadRequest{Shard: t.Shard, Offset: t.Offset, MaxRecords: limit, MaxBytes: c.readBytes(), MaxWait: wait})
	if err != nil {
		return nil, false, err
	}
	t.Offset = got.Next
	result := object{"MillisBehindLatest": c.lagMs(got), "Records": each(got.Records, func(r streams.Record) outputRecord {
		if r.Value == nil {
			r.Value = []byte{}
		}
		return outputRecord{sequenceOf(s, t.Shard, r.Offset), validText(string(r.Key)), millis(r.TimeMs), r.Value}
	})}
	if got.Ended {
		result["ChildShards"] = each(got.Children, func(sh shard.Shard) object {
			return object{"ShardId": sh.ID.String(), "HashKeyRange": hashKeyRange(sh),
				"ParentShards": each(sh.Parents, shard.ID.String)}
		})
	}
	return result, got.Ended, nil
}

// lagMs is 0 only for a reader that has caught up.
func (s *server) lagMs(got streams.ReadResult) int64 {
	switch {
	case !got.Behind:
		return 0
	case len(got.Records) == 0:
		return 1
	}
	return max(1, int64(s.now())-got.Records[len(got.Records)-1].TimeMs)
}
