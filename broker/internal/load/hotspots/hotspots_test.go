package hotspots

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// memoryLog has batches with equally many records.
type memoryLog struct {
	batches       [][]byte
	each, fetched int
	aborted       []record.AbortedTransaction
}

// newLog gives every second record the key, and the others keys of their own.
func newLog(batches, each int, key []byte, opts ...recordtest.Option) *memoryLog {
	l := &memoryLog{each: each}
	for n := range batches {
		l.batches = append(l.batches, recordtest.Batch(each, 500, append(opts, recordtest.At(record.Offset(n*each), 0),
			recordtest.Keys(func(i int) []byte {
				if i += n * each; i%2 == 1 {
					return fmt.Append(nil, i)
				}
				return key
			}))...))
	}
	return l
}

func (l *memoryLog) FetchAnywhere(_ context.Context, req api.FetchAnywhereRequest) (res api.FetchResult, _ error) {
	for i := int(req.Offset) / l.each; i < len(l.batches) && res.Bytes < req.MaxBytes; i++ {
		res.Batches, res.Bytes = append(res.Batches, l.batches[i]), res.Bytes+len(l.batches[i])
	}
	l.fetched += res.Bytes
	res.Aborted = l.aborted
	return res, nil
}

func (l *memoryLog) ListOffsetAnywhere(context.Context, api.TopicPartition, api.Position) (api.ListedOffset, error) {
	return api.ListedOffset{Offset: record.Offset(len(l.batches) * l.each)}, nil
}

func TestSampleKeys(t *testing.T) {
	hot, long := []byte("hot"), strings.Repeat("k", 64)
	aborted := newLog(10, 10, hot, recordtest.Producer(1, 0, 0), recordtest.Transactional())
	aborted.aborted = []record.AbortedTransaction{{ProducerID: 1}}
	for name, c := range map[string]struct {
		log  *memoryLog
		want string
	}{
		"single records": {newLog(2000, 1, hot), `"hot"`},
		"large batches":  {newLog(12, 2048, hot), `"hot"`},
		"compressed":     {newLog(40, 50, hot, recordtest.Compression(record.Zstd)), `"hot"`},
		"binary":         {newLog(9, 10, []byte("\x00\xff\x1b[2J\n\u202e")), `"\x00\xff\x1b[2J\n\u202e"`},
		"long":           {newLog(9, 10, []byte(long+"more")), `"` + long + `"...`},
		"no key":         {newLog(9, 10, nil), ""},
		"empty":          {newLog(0, 1, hot), ""},
		"aborted":        {aborted, ""},
	} {
		keys, err := SampleKeys(t.Context(), c.log, api.TopicPartition{}, 30_000)
		if err != nil || len(keys) != min(len(c.want), 1) ||
			c.want != "" && (keys[0].Text != c.want || math.Abs(keys[0].Share-0.5) > 0.06) {
			t.Errorf("%s: got %v and %v, want half of the bytes for %s", name, keys, err, c.want)
		}
		if c.log.fetched > sampleBytes+2<<20 {
			t.Errorf("%s: read %d bytes", name, c.log.fetched)
		}
	}
}

func TestMark(t *testing.T) {
	for _, c := range []struct{ rates, want []int64 }{
		{[]int64{1e5, 1e5, 1.9e5}, nil},
		{[]int64{1e5, 1e5, 2.1e5}, []int64{2}},
		{[]int64{5e5, 0, 0, 0, 0, 9e5}, []int64{5, 0}},
		{[]int64{1000, 0}, nil},
		{[]int64{1e5, -1}, nil},
		{[]int64{2e6}, []int64{0}},
	} {
		var partitions []Partition
		for i, r := range c.rates {
			partitions = append(partitions, Partition{Partition: int32(i), BytesIn: r})
		}
		Mark(partitions, 1e6)
		var got []int64
		for _, p := range Hottest(partitions) {
			got = append(got, int64(p.Partition))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("rates %v: hot partitions %v, want %v", c.rates, got, c.want)
		}
	}
}

func BenchmarkSampleKeys(b *testing.B) {
	for _, each := range []int{32, 2048} {
		l := newLog(64, each, []byte("hot"), recordtest.Compression(record.Zstd))
		b.Run(fmt.Sprint(each), func(b *testing.B) {
			for b.Loop() {
				if _, err := SampleKeys(b.Context(), l, api.TopicPartition{}, int64(2*len(l.batches[0]))); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
