package records

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/positions"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/partitiontest"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

func replicaWith(t *testing.T, batches int, batch func(i int) []byte) (*partition.Replica, []record.Record) {
	c := partitiontest.New(t, partitiontest.Options{Brokers: 1})
	leader := c.Leader(1)
	for i := range batches {
		if _, err := leader.Replica(1).Append(t.Context(), partition.AppendRequest{Batch: batch(i)}); err != nil {
			t.Fatal(err)
		}
	}
	leader.Stop() // writes all that is buffered
	leader.Restart()
	return c.Leader(1).Replica(1), c.Records(leader, 1)
}

func TestSmallLimitsReadEachByteAtMostThreeTimes(t *testing.T) {
	for name, c := range map[string]struct{ batches, records, size int }{
		"large batches": {4, 500, 300}, "single records": {300, 1, 300}, "large records": {60, 1, 40_000},
	} {
		t.Run(name, func(t *testing.T) {
			r, want := replicaWith(t, c.batches, func(int) []byte { return recordtest.Batch(c.records, c.size) })
			var x excerpts
			cache := x.open(r)
			defer cache.expiry.Stop()
			_, before := r.Traffic()
			var got []record.Record
			for len(got) < len(want) {
				from := record.Offset(len(got))
				res, _ := readRange(r, &cache.Cache, from, min(from+25, record.Offset(len(want))), 500_000)
				for _, batch := range res.Batches {
					got = append(got, recordtest.Records(batch)...)
				}
				if res.Next <= from || res.Next > from+25 || int(res.Next) != len(got) || res.Bytes > 500_000 {
					t.Fatalf("from offset %d, the read has %d bytes up to offset %d", from, res.Bytes, res.Next)
				}
			}
			_, after := r.Traffic()
			if bodies := int64(len(want) * c.size); after-before > 3*bodies || !reflect.DeepEqual(got, want) {
				t.Errorf("wrong records, or %d bytes were read for %d", after-before, bodies)
			}
			if used := x.used.Load(); used != 0 {
				t.Errorf("positions keep %d bytes", used)
			}
		})
	}
}

// fixedBatches is one interval of a log's index, which can only be scanned.
type fixedBatches [][]byte

func (l fixedBatches) ScanAround(_ record.Offset, visit func([]byte, int64)) bool {
	for _, batch := range l {
		visit(batch, 0)
	}
	return true
}

func (fixedBatches) ReadPosition(record.Offset, int64, []byte) bool { return false }

// An excerpt has no list of aborted transactions, and must not end early.
func TestExcerptsLeaveTransactionsToTheUsualReadAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := fixedBatches{recordtest.Batch(2, 10, recordtest.At(0, 1)),
			recordtest.Batch(2, 10, recordtest.At(2, 1), recordtest.Producer(1, 0, 0), recordtest.Transactional()),
			recordtest.Batch(2, 10, recordtest.At(4, 1))}
		var x excerpts
		cache := x.open(nil)
		if res, ok := readRange(log, &cache.Cache, 0, 2, 1000); !ok || res.Next != 2 {
			t.Errorf("the read before the transaction ends at %d", res.Next)
		}
		for _, from := range []record.Offset{0, 2, 3} {
			cache.Remove(0, 6)
			if res, ok := readRange(log, &cache.Cache, from, 6, 1000); ok {
				t.Errorf("the read from offset %d ends at %d", from, res.Next)
			}
		}
		kept := x.used.Load()
		x.close(cache)
		time.Sleep(excerptsFor)
		synctest.Wait()
		if kept == 0 || x.used.Load() != 0 || len(x.of) != 0 {
			t.Errorf("of %d bytes, %d have not expired", kept, x.used.Load())
		}
	})
}

// A page has so many records, and not so many offsets.
func TestExcerptsLeaveCompactedBatchesToTheUsualRead(t *testing.T) {
	for removed := range record.Offset(3) {
		thinned, _, err := record.Filter(recordtest.Batch(3, 10, recordtest.At(0, 1)), 1000,
			func(r *record.Record) bool { return r.Offset != removed })
		if err != nil {
			t.Fatal(err)
		}
		log := fixedBatches{thinned, recordtest.Batch(2, 10, recordtest.At(3, 1))}
		cache := positions.Cache{Budget: new(excerpts), BytesMax: partitionPositionsMax}
		if res, ok := readRange(log, &cache, 0, 5, 1000); ok {
			t.Errorf("without offset %d, the read ends at %d", removed, res.Next)
		}
	}
}
