package httpapi

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// trimming has a log that begins at offset 3 when that is asked for, and at 7 when it is read.
type trimming struct{ api.Broker }

func (trimming) Metadata([]string) api.Metadata {
	return api.Metadata{Topics: []api.TopicMetadata{{Partitions: make([]api.PartitionMetadata, 1)}}}
}

func (trimming) ListOffsetAnywhere(context.Context, api.TopicPartition, api.Position) (api.ListedOffset, error) {
	return api.ListedOffset{Offset: 3}, nil
}

func (trimming) Fetch(_ context.Context, req api.FetchRequest) ([]api.FetchResult, error) {
	if req.Partitions[0].Offset < 7 {
		return []api.FetchResult{{Err: &api.Error{Code: api.CodeOffsetOutOfRange, LogStart: 7}}}, nil
	}
	return make([]api.FetchResult, 1), nil
}

func TestRetentionPassesTheFirstRead(t *testing.T) {
	for query, follows := range map[string]bool{"": true, "offset=earliest": true, "offset=3": false} {
		in := httptest.NewRequest("GET", "/?"+query, nil)
		q := &request{Request: in, query: in.URL.Query(), ctx: t.Context(), broker: trimming{}}
		r, err := q.newReader(1)
		if err != nil {
			t.Fatal(err)
		}
		_, err = r.fetch(t.Context(), 0)
		if offset := r.positionOf(0).offset; (err == nil) != follows || (offset == 7) != follows {
			t.Errorf("%q: offset %d, error %v", query, offset, err)
		}
	}
}

// leaderless has no leader for partition 0. The others end at offset 3.
type leaderless struct{ trimming }

func (b leaderless) ListOffsetAnywhere(
	ctx context.Context, tp api.TopicPartition, at api.Position,
) (api.ListedOffset, error) {
	if tp.Partition == 0 {
		<-ctx.Done()
		return api.ListedOffset{}, ctx.Err()
	}
	return b.trimming.ListOffsetAnywhere(ctx, tp, at)
}

func TestCommitHardlyWaitsForALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		offsets := make([]api.OffsetCommit, 2)
		offsets[1].Partition, offsets[1].Offset = 1, 4
		q, began := &request{ctx: t.Context(), broker: leaderless{}}, time.Now()
		got := q.checkCommits(offsets)
		if len(got) != 1 || !strings.Contains(got[0], "/1: offset 4 is beyond") || time.Since(began) > time.Second/4 {
			t.Errorf("got %q after %s", got, time.Since(began))
		}
	})
}

func TestEndsBatch(t *testing.T) {
	results := make([]api.FetchResult, 1)
	results[0].Batches = [][]byte{recordtest.Batch(3, 1), recordtest.Batch(3, 1, recordtest.At(3, 0))}
	for offset := range record.Offset(6) {
		if endsBatch(results, 0, offset) != (offset%3 == 2) || endsBatch(results, 1, offset) {
			t.Errorf("the result for offset %d is wrong", offset)
		}
	}
}

func TestUnavailablePartitionIsReported(t *testing.T) {
	r := &reader{only: -1, left: 1, cursor: cursor{positions: []position{{partition: 0}, {partition: 1}}}}
	results := make([]api.FetchResult, 2)
	results[1].Partition, results[1].Err = 1, api.Errorf(api.CodeLeaderNotAvailable, "no leader")
	r.noteObstacles(results)
	if got := string(r.appendWarnings(nil)); !strings.HasPrefix(got, `,"warnings":["partition 1: it cannot be read`) {
		t.Errorf("got %s", got)
	}
}
