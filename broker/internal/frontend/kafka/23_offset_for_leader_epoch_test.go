package kafka

import (
	"context"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// gappedLog is a partition in which compaction has removed whole batches. A read from within a gap returns the batch
// behind it.
type gappedLog struct {
	api.Broker
	batches [][]byte
}

func (l gappedLog) Fetch(_ context.Context, req api.FetchRequest) ([]api.FetchResult, error) {
	r := api.FetchResult{TopicPartition: req.Partitions[0].TopicPartition}
	for _, b := range l.batches {
		if h, err := record.ParseHeader(b); err == nil && h.Next() > req.Partitions[0].Offset {
			r.Batches = [][]byte{b}
			break
		}
	}
	return []api.FetchResult{r}, nil
}

// TestEpochEndsInACompactedLog: offsets 2 to 89 are empty, and so are those behind 95.
func TestEpochEndsInACompactedLog(t *testing.T) {
	var l gappedLog
	for _, b := range []struct {
		base  record.Offset
		epoch int32
	}{{0, 1}, {90, 3}, {93, 5}} {
		batch := recordtest.Batch(2, 10)
		record.Stamp(batch, b.base, b.epoch)
		l.batches = append(l.batches, batch)
	}
	s := &service{broker: l}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, want := range []struct {
		asked, epoch int32
		end          record.Offset
	}{{0, 0, 0}, {1, 1, 90}, {2, 1, 90}, {3, 3, 93}, {4, 3, 93}, {5, 5, 120}} {
		epoch, end, err := s.searchEpoch(ctx, api.TopicPartition{}, want.asked, 0, 120)
		if err != nil || epoch != want.epoch || end != want.end {
			t.Errorf("epoch %d ends at %d with %d, %v; want %d with %d", want.asked, end, epoch, err, want.end, want.epoch)
		}
	}
}
