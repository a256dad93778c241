package fetcher

import (
	"bytes"
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

func TestLag(t *testing.T) {
	t0 := time.Now()
	p := newProgress(t0.Add(-time.Hour))
	check := func(end record.Offset, after, lag time.Duration, records int64) {
		t.Helper()
		if s := p.status(end, t0.Add(after)); s.Lag != lag || s.LagRecords != records {
			t.Errorf("got %+v, want a lag of %v and %d records", s, lag, records)
		}
	}
	check(5, 0, time.Hour, 0) // a new leader that cannot reach the source
	p.fetched(sample{t0, 10}, 5)
	p.fetched(sample{t0.Add(time.Second), 20}, 5)
	check(12, time.Second, time.Second, 8)
	check(20, time.Second, 0, 0)
	check(20, 61*time.Second, time.Minute, 0) // the link is down
}

// slowSource takes ten seconds to deliver a response for one empty partition.
type slowSource struct{}

func (slowSource) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	<-time.After(10 * time.Second)
	topic := kmsg.FetchResponseTopic{Partitions: []kmsg.FetchResponseTopicPartition{{}}}
	return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{topic}}, nil
}

func TestLagIncludesTheTransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProgress(time.Time{})
		c := new(link).fetch(t.Context(), slowSource{}, nil, kmsg.NewPtrFetchRequest(), []position{{}})[0]
		p.fetched(c.sample, 0)
		if lag := p.status(0, time.Now()).Lag; c.err != nil || lag != 10*time.Second {
			t.Errorf("the lag is %v, want 10s: %v", lag, c.err)
		}
	})
}

func TestThrottle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var limit throttle
		limit.setRate(1000)
		began := time.Now()
		for range 10 {
			limit.charge(2000)
			limit.wait(t.Context(), fetchBytes)
		}
		if took := time.Since(began).Round(time.Millisecond); took != 20*time.Second-throttleStep {
			t.Errorf("20,000 bytes took %v", took)
		}
	})
}

func TestCompactionIsNoDivergence(t *testing.T) {
	whole := recordtest.Strings([]string{"a", "b", "c"})
	compacted, _, _ := record.Filter(whole, decodeBytes, func(r *record.Record) bool { return r.Offset == 1 })
	if compareBatches(whole, compacted) != nil || compareBatches(compacted, whole) != nil {
		t.Error("a compacted copy counts as different")
	}
	if compareBatches(compacted, recordtest.Strings([]string{"a", "x", "c"})) == nil {
		t.Error("another value counts as equal")
	}
}

func FuzzParseChunk(f *testing.F) {
	two := slices.Concat(recordtest.Batch(2, 8), recordtest.Batch(2, 8, recordtest.At(2, 0)))
	f.Add(two, int64(2))
	f.Add(two[:len(two)-1], int64(4))
	f.Fuzz(func(t *testing.T, data []byte, end int64) {
		c := parseChunk(&kmsg.FetchResponseTopicPartition{RecordBatches: data, HighWatermark: end})
		if !bytes.Equal(slices.Concat(c.batches...), data[:c.bytes]) {
			t.Error("the batches are not a prefix of the response")
		}
		if bytes.HasPrefix(two, data) && end >= 0 && c.err != nil {
			t.Error(c.err)
		}
	})
}

func TestRestartAfterPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, runs := &link{contain: func(_ string, f func()) error {
			if err := panics.Catch(f); err != nil {
				return err
			}
			return nil
		}}, 0
		l.start(t.Context(), func() {
			if runs++; runs < 3 {
				panic(panics.ErrInjected)
			}
		})
		if l.wg.Wait(); runs != 3 {
			t.Errorf("ran %d times, want 3", runs)
		}
	})
}
