package console

import (
	"context"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// compacted is a partition that has records only at these offsets.
type compacted []record.Offset

func (c compacted) FetchAnywhere(_ context.Context, req api.FetchAnywhereRequest) (res api.FetchResult, _ error) {
	for _, offset := range c {
		if offset < req.Offset {
			continue
		}
		builder := record.NewBuilder(record.BuilderOptions{BaseOffset: offset})
		if err := builder.Append(record.Record{Value: []byte("kept")}); err != nil {
			return res, err
		}
		batch, err := builder.Build()
		res.Batches, res.Next = [][]byte{batch}, offset+1
		return res, err
	}
	res.Next = req.Offset
	return res, nil
}

func TestNextRecordAfterCompaction(t *testing.T) {
	for from, want := range map[record.Offset]record.Offset{0: 3, 3: 3, 4: 900} {
		got, err := nextRecord(t.Context(), compacted{3, 900}, api.TopicPartition{}, from, record.ReadUncommitted)
		if got != want || err != nil {
			t.Errorf("from %d: %d, %v; want %d", from, got, err, want)
		}
	}
}
