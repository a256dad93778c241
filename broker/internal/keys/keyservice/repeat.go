package keyservice

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/keys"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// decodedBytesMax is the highest max.message.bytes, which bounds an append before compression.
const decodedBytesMax = 32 << 20

// findAppend returns the last offset of an earlier append with the same ID, or NoOffset. Such an append directly
// follows the expected offset in the key's history. It fails if that append has other records.
func findAppend(ctx context.Context, r *partition.Replica, c appendCall) (record.Offset, error) {
	req := partition.KeyRequest{Key: c.key, From: c.last + 1, MaxRecords: record.CountOf(c.batch)}
	if c.last == keys.NoOffset {
		req.MaxRecords++ // this replica may still have a tombstone that the previous leader had compacted away
	}
	for more := true; more && req.MaxRecords > 0; {
		res, err := r.ReadByKey(ctx, req)
		if err != nil {
			return keys.NoOffset, err
		}
		for _, rec := range res.Records {
			if id, _ := rec.Header(keys.IDHeader); string(id) == c.appendID {
				return rec.Offset, checkRepeat(ctx, r, c, rec.Offset)
			}
		}
		more, req.From, req.MaxRecords = res.More, res.Next, req.MaxRecords-len(res.Records)
	}
	return keys.NoOffset, nil
}

// checkRepeat fails unless the stored append that ends at last has the records of c.
func checkRepeat(ctx context.Context, r *partition.Replica, c appendCall, last record.Offset) error {
	res, err := r.Read(ctx, partition.ReadRequest{Offset: last, MaxBytes: 1})
	if err != nil {
		return err
	}
	if res.Release != nil {
		defer res.Release()
	}
	if len(res.Batches) == 0 {
		return api.Errorf(api.CodeLeaderNotAvailable, "the record at offset %d cannot be read at present", last)
	}
	same, err := sameAppend(res.Batches[0], c.batch)
	if err != nil || same {
		return err
	}
	return api.Errorf(api.CodeInvalidRecord,
		"the append ID %q belongs to other records, which end at offset %d: use a new ID for each append", c.appendID, last)
}

// sameAppend compares a stored batch with a repeated one. Compaction may have removed records from the stored batch,
// but its header still tells how many it had.
func sameAppend(stored, repeated []byte) (bool, error) {
	h, err := record.ParseHeader(stored)
	if err != nil {
		return false, err
	}
	want, err := record.Decode(repeated, decodedBytesMax)
	if err != nil || len(want) != int(h.LastOffsetDelta)+1 {
		return false, err
	}
	have, err := record.Decode(stored, decodedBytesMax)
	if errors.Is(err, record.ErrTooLarge) {
		return false, nil
	}
	differs := func(r record.Record) bool { return !sameRecord(r, want[r.Offset-h.BaseOffset]) }
	return !slices.ContainsFunc(have, differs), err
}

// sameRecord ignores timestamps, which default to the time of each attempt. It also ignores the order of headers with
// different names, because a client that builds them from a map does not repeat it.
func sameRecord(a, b record.Record) bool {
	return sameBytes(a.Value, b.Value) && slices.EqualFunc(byName(a.Headers), byName(b.Headers),
		func(x, y record.HeaderField) bool { return x.Key == y.Key && sameBytes(x.Value, y.Value) })
}

// sameBytes keeps empty and null apart.
func sameBytes(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }

func byName(headers []record.HeaderField) []record.HeaderField {
	return slices.SortedStableFunc(slices.Values(headers),
		func(a, b record.HeaderField) int { return strings.Compare(a.Key, b.Key) })
}
