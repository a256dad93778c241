package kinesis

import (
	"context"
	"net/http"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
)

// putBytesMax bounds the data and the partition keys of a request.
const putBytesMax = 10 << 20

type putEntry struct {
	Data            blob    `is:"data"`
	PartitionKey    string  `is:"partitionKey"`
	ExplicitHashKey *string `is:"hashKey"`
}

type putResult struct {
	ShardId, SequenceNumber, ErrorMessage string `json:",omitempty"`
	ErrorCode                             kind   `json:",omitempty"`
}

type putRecordRequest struct {
	streamRef
	putEntry
	// SequenceNumberForOrdering is only checked: the sequence numbers of a key always rise.
	SequenceNumberForOrdering *string `is:"sequence"`
	DryRun                    unsupported
}

func (c *call) putRecord(ctx context.Context, req *putRecordRequest) error {
	if previous := req.SequenceNumberForOrdering; previous != nil && *previous != "0" {
		if _, ok := parseSequence(*previous); !ok {
			return invalidArgument.errorf("SequenceNumberForOrdering %s is invalid.", *previous)
		}
	}
	results, err := c.put(ctx, req.streamRef, []putEntry{req.putEntry})
	if err != nil {
		return err
	}
	if r := results[0]; r.ErrorCode != "" {
		return &fault{r.ErrorCode, r.ErrorMessage}
	}
	return c.reply(http.StatusOK, results[0])
}

type putRecordsRequest struct {
	streamRef
	Records []putEntry `is:"records"`
	DryRun  unsupported
}

// putRecords fails as a whole only if nothing was stored and a retry cannot help.
func (c *call) putRecords(ctx context.Context, req *putRecordsRequest) error {
	results, err := c.put(ctx, req.streamRef, req.Records)
	if err != nil {
		return err
	}
	var failed, refused int
	for i, r := range results {
		if r.ErrorCode == "" {
			continue
		}
		if failed++; !r.ErrorCode.retriable() {
			refused++
		} else if r.ErrorCode == unavailable {
			results[i].ErrorCode = internalFailure // the code that producers retry
		}
	}
	if refused == len(results) {
		return &fault{results[0].ErrorCode, results[0].ErrorMessage}
	}
	return c.ok(object{"FailedRecordCount": failed, "Records": results})
}

func (c *call) put(ctx context.Context, ref streamRef, records []putEntry) (_ []putResult, err error) {
	entries, total, largest := make([]streams.Entry, len(records)), 0, 0
	for i, r := range records {
		e := streams.Entry{Key: []byte(r.PartitionKey), Value: r.Data}
		if r.ExplicitHashKey == nil {
			e.Hash = shard.Hash(e.Key)
		} else if e.Hash, err = parseHashKey("ExplicitHashKey", *r.ExplicitHashKey); err != nil {
			return nil, err
		}
		entries[i], total, largest = e, total+len(e.Key)+len(e.Value), max(largest, len(e.Value))
	}
	fits := func(s *streams.Stream) bool { return largest <= recordBytesMax(s) }
	s, err := c.cached(ctx, ref, fits)
	switch {
	case err != nil:
		return nil, err
	case !fits(s):
		return nil, violation("Data", "have a length from 0 to %d", recordBytesMax(s))
	case total > putBytesMax:
		return nil, invalidArgument.errorf("The records have %d bytes, and the limit is %d.", total, putBytesMax)
	}
	results := streams.Put(ctx, c.broker, s, entries)
	if !slices.ContainsFunc(results, reachedStream) { // it may have been recreated through another broker
		if s, err = c.current(ctx, ref); err != nil {
			return nil, err
		}
		results = streams.Put(ctx, c.broker, s, entries)
	}
	return each(results, func(r streams.PutResult) putResult {
		if r.Err == nil {
			return putResult{ShardId: r.Shard.String(), SequenceNumber: sequenceOf(s, r.Shard, r.Offset)}
		}
		f := toFault(r.Err)
		if anywhere.OutcomeUnknown(r.Err) {
			f.Kind = unavailable
		}
		return putResult{ErrorCode: f.Kind, ErrorMessage: f.Message}
	}), nil
}

func reachedStream(r streams.PutResult) bool {
	return r.Err == nil || anywhere.OutcomeUnknown(r.Err) || kindOf(r.Err) != notFound
}
