package streams

import (
	"cmp"
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// closedCheck is how often a waiting reader checks whether its shard has closed.
	closedCheck = 500 * time.Millisecond

	defaultReadRecords, defaultReadBytes = 10_000, 1 << 20
)

// ReadRequest reads a shard from an offset on. An offset before the oldest record means that record.
type ReadRequest struct {
	Shard      shard.ID
	Offset     record.Offset
	MaxRecords int // 0: 10,000
	MaxBytes   int // of keys and values; the first record may be larger. 0: 1 MiB
	MaxWait    time.Duration
	// Paid, if not nil, lasts from read to read, so that quotas are charged once for a batch that takes several.
	Paid *ops.Paid
}

// Record is a record of a shard.
type Record struct {
	Offset     record.Offset
	TimeMs     int64
	Key, Value []byte
}

// ReadResult has committed records.
type ReadResult struct {
	Records []Record
	Next    record.Offset
	Behind  bool // the shard continues after Next
	// Ended says that the shard is closed and has nothing after Records. Children continue it.
	Ended    bool
	Children []shard.Shard
}

func partitionOf(s *Stream, sh *shard.Shard) api.TopicPartition {
	return api.TopicPartition{Topic: s.Name, Partition: sh.Partition}
}

// find looks a shard up in the newest table. The client may know the shard from a broker that is ahead of this one.
func find(ctx context.Context, b api.Broker, s *Stream, id shard.ID) (*Stream, *shard.Shard, error) {
	s, err := refresh(ctx, b, s)
	if err == nil && s.Find(id) == nil {
		if err = b.AwaitCurrent(ctx); err == nil {
			s, err = refresh(ctx, b, s)
		}
	}
	if err != nil {
		return nil, nil, err
	}
	if sh := s.Find(id); sh != nil {
		return s, sh, nil
	}
	return nil, nil, api.Errorf(api.CodeUnknownTopicOrPartition, "stream %q has no shard %s", s.Name, id)
}

// Seek returns the offset of a position in a shard. A time after the last record gives the end.
func Seek(ctx context.Context, b api.Broker, s *Stream, id shard.ID, pos api.Position) (record.Offset, error) {
	s, sh, err := find(ctx, b, s, id)
	if err != nil || sh.Partition == shard.NoPartition {
		return 0, err
	}
	var end api.ListedOffset
	pos.Isolation = record.ReadCommitted
	if pos.Kind == api.PositionTimestamp { // first, so that a record that arrives in between is not skipped
		latest := api.Position{Kind: api.PositionLatest, Isolation: pos.Isolation}
		if end, err = b.ListOffsetAnywhere(ctx, partitionOf(s, sh), latest); err != nil {
			return 0, err
		}
	}
	found, err := b.ListOffsetAnywhere(ctx, partitionOf(s, sh), pos)
	if found.Offset < 0 {
		found = end
	}
	if sh.Closed {
		found.Offset = min(found.Offset, sh.End)
	}
	return max(found.Offset, sh.Start), err
}

// Read waits up to MaxWait for records or the shard's end, and longer for an election. An offset beyond the end of
// an open shard fails with CodeOffsetOutOfRange.
func Read(ctx context.Context, b api.Broker, s *Stream, req ReadRequest) (ReadResult, error) {
	req.MaxRecords, req.MaxBytes = cmp.Or(req.MaxRecords, defaultReadRecords), cmp.Or(req.MaxBytes, defaultReadBytes)
	for until := time.Now().Add(req.MaxWait); ; {
		s, sh, err := find(ctx, b, s, req.Shard)
		if err != nil {
			return ReadResult{}, err
		}
		req.Offset, req.MaxWait = max(req.Offset, sh.Start), min(max(time.Until(until), 0), closedCheck)
		ended := sh.Closed && req.Offset >= sh.End // after a failover, a checkpoint may be beyond the partition's end
		out := ReadResult{Next: req.Offset}
		if sh.Partition != shard.NoPartition && !ended {
			out, err = readPartition(ctx, b, partitionOf(s, sh), req)
		}
		if err == nil { // again, because the topic's name or the partition may have been reused during the read
			s, sh, err = find(ctx, b, s, req.Shard)
		}
		switch {
		case err == nil && sh.Closed && out.Next >= sh.End:
			return ReadResult{Records: out.Records, Next: sh.End, Ended: true, Children: s.Children(sh.ID)}, nil
		case err == nil && (len(out.Records) > 0 || !time.Now().Before(until)):
			return out, nil
		case err == nil:
			req.Offset = out.Next
		case !anywhere.Transient(err) || !pause(ctx, until, nil):
			return ReadResult{}, err
		}
	}
}
