package fetcher

import (
	"bytes"
	"context"
	"fmt"

	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// decodeBytes bounds a decompressed batch, as a partition does.
const decodeBytes = 64 << 20

// lastBatch returns nil if the mirror retains no batch.
func lastBatch(ctx context.Context, r *partition.Replica) ([]byte, error) {
	start, end := r.Bounds()
	if start == end {
		return nil, nil
	}
	res, err := r.Read(ctx, partition.ReadRequest{Offset: end - 1, MaxBytes: 1})
	if err != nil || len(res.Batches) == 0 {
		return nil, err
	}
	if res.Release != nil {
		defer res.Release()
	}
	return bytes.Clone(res.Batches[0]), nil
}

// compareBatches detects a source that was truncated and has grown again. It gets the mirror's last batch, and the
// source's first batch from the mirror's last offset on. Either side may have compacted its copy.
func compareBatches(ours, theirs []byte) error {
	a, err := record.ParseHeader(ours)
	if err != nil {
		return err
	}
	b, err := record.ValidateStored(theirs)
	if err != nil {
		return fmt.Errorf("the source's batch at offset %d: %w", a.LastOffset(), err)
	}
	if a.Count == 0 || b.Count == 0 || b.BaseOffset >= a.Next() {
		return nil
	}
	if a.BaseOffset == b.BaseOffset && a.Next() == b.Next() && a.ProducerID == b.ProducerID &&
		a.BaseSequence == b.BaseSequence && (a.CRC == b.CRC || commonRecordsEqual(ours, theirs)) {
		return nil
	}
	return stopf("the source was truncated or has diverged: its batch at offset %d differs from the mirror's",
		a.LastOffset())
}

func commonRecordsEqual(ours, theirs []byte) bool {
	records, err := record.Decode(ours, decodeBytes)
	equal := err == nil
	err = record.Walk(theirs, decodeBytes, func(b *record.Record) error {
		for len(records) > 0 && records[0].Offset < b.Offset {
			records = records[1:]
		}
		if len(records) > 0 && records[0].Offset == b.Offset {
			a := &records[0]
			equal = equal && a.Timestamp == b.Timestamp && bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value)
		}
		return nil
	})
	return equal && err == nil
}
