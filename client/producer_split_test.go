package client_test

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/client/internal/fakebroker"
	"github.com/flotilla-log/flotilla/proto/record"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// TestLargeBatchesAreSplit: a topic takes less than the producer puts into a batch. All records are stored, once and in
// order, and later batches fit.
func TestLargeBatchesAreSplit(t *testing.T) {
	for name, opts := range map[string][]client.ProducerOption{
		"idempotent":     nil,
		"one in flight":  {client.WithMaxInFlight(1)},
		"not idempotent": {client.WithIdempotence(false)},
		"compressed":     {client.WithCompression(record.Zstd)},
	} {
		run(t, name, func(t *testing.T) {
			f, c := connect(t, 1, 1)
			limit := fakebroker.MaxBatch(300)
			var refused atomic.Int32
			f.AddFault(func(broker int32, req *pb.ProduceRequest) fakebroker.Verdict {
				v := limit(broker, req)
				if v.Action == fakebroker.Refuse {
					refused.Add(1)
				}
				return v
			})
			p := newProducer(t, c, append(opts, client.WithPartitioner(client.Manual()), client.WithBatchBytes(4000))...)
			produceNumbers(t, p, 3000).check(t, 3000)
			if got := f.Values("t", 0); !reflect.DeepEqual(got, numbers(3000)) {
				t.Errorf("stored %d values: %v", len(got), got)
			}
			if refused.Swap(0) == 0 {
				t.Error("no batch was too large")
			}
			produceNumbers(t, p, 3000).check(t, 3000)
			// How much a batch shrinks depends on its records: a later one that shrinks less may be refused once more.
			if n := refused.Load(); n > 0 && name != "compressed" {
				t.Errorf("%d batches were refused after the producer could know better", n)
			}
			if n := p.Used(); n != 0 {
				t.Errorf("%d bytes of the buffer are taken when all is stored", n)
			}
		})
	}
}

// TestOnlyTheLargeRecordIsRefused: in a batch that is too large, one record is so by itself.
func TestOnlyTheLargeRecordIsRefused(t *testing.T) { synctest.Test(t, testOnlyTheLargeRecordIsRefused) }

func testOnlyTheLargeRecordIsRefused(t *testing.T) {
	f, c := connect(t, 1, 1)
	f.AddFault(fakebroker.MaxBatch(300))
	p := newProducer(t, c, client.WithPartitioner(client.Manual()), client.WithBatchBytes(4000))
	large := strings.Repeat("x", 300)
	var mu sync.Mutex
	var want, refused []string
	for i := range 500 {
		value := fmt.Sprint(i)
		if i%100 == 50 {
			value = large
		} else {
			want = append(want, value)
		}
		p.ProduceAsync(testContext(t), manual(0, value), func(r *client.Record, err error) {
			if err == nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			refused = append(refused, string(r.Value))
			if !errors.Is(err, client.CodeMessageTooLarge) || errors.Is(err, client.ErrOutcomeUnknown) {
				t.Errorf("%s: %v", r.Value, err)
			}
		})
	}
	if err := p.Flush(testContext(t)); err != nil {
		t.Fatal(err)
	}
	if got := f.Values("t", 0); !reflect.DeepEqual(got, want) {
		t.Errorf("stored %d values: %v", len(got), got)
	}
	if !reflect.DeepEqual(refused, slices.Repeat([]string{large}, 5)) {
		t.Errorf("refused: %v", refused)
	}
}

// TestTooLargeForTheBroker: gRPC ends the whole stream for a message above the broker's limit. What else was on the
// stream is delivered.
func TestTooLargeForTheBroker(t *testing.T) { synctest.Test(t, testTooLargeForTheBroker) }

func testTooLargeForTheBroker(t *testing.T) {
	f, c := connect(t, 1, 2)
	f.AddFault(func(_ int32, req *pb.ProduceRequest) fakebroker.Verdict {
		if len(req.GetBatch()) > 300 {
			return fakebroker.Verdict{Action: fakebroker.Cut, Code: pb.ErrorCode_ERROR_CODE_MESSAGE_TOO_LARGE}
		}
		return fakebroker.Verdict{}
	})
	var waits atomic.Bool
	f.AddFault(func(_ int32, req *pb.ProduceRequest) fakebroker.Verdict {
		if req.Partition == 1 && !waits.Swap(true) {
			return fakebroker.Verdict{Action: fakebroker.Ignore}
		}
		return fakebroker.Verdict{}
	})
	p := newProducer(t, c, client.WithPartitioner(client.Manual()))
	var other outcome
	p.ProduceAsync(testContext(t), manual(1, "other"), other.done)
	eventually(t, "a batch waits for its answer", waits.Load)
	if err := p.Produce(testContext(t), manual(0, strings.Repeat("x", 300))); !errors.Is(err, client.CodeMessageTooLarge) {
		t.Errorf("the large record: %v", err)
	}
	produceNumbers(t, p, 500).check(t, 500)
	other.check(t, 1)
	if got := f.Values("t", 0); !reflect.DeepEqual(got, numbers(500)) {
		t.Errorf("stored %d values: %v", len(got), got)
	}
}

// TestSplitAfterALostAnswer: a batch is stored, its answer is lost, and when it is sent again the topic no longer takes
// it. Its parts are not stored a second time.
func TestSplitAfterALostAnswer(t *testing.T) { synctest.Test(t, testSplitAfterALostAnswer) }

func testSplitAfterALostAnswer(t *testing.T) {
	f, c := connect(t, 1, 1)
	f.AddFault(fakebroker.Nth(1, fakebroker.Verdict{Action: fakebroker.StoreThenCut}))
	limit, first := fakebroker.MaxBatch(300), true
	f.AddFault(func(broker int32, req *pb.ProduceRequest) fakebroker.Verdict {
		if first && len(req.GetBatch()) > 300 {
			first = false
			return limit(broker, req)
		}
		return fakebroker.Verdict{}
	})
	p := newProducer(t, c, client.WithPartitioner(client.Manual()), client.WithBatchBytes(1000))
	produceNumbers(t, p, 400).check(t, 400)
	if got := f.Values("t", 0); !reflect.DeepEqual(got, numbers(400)) {
		t.Errorf("stored %d values: %v", len(got), got)
	}
	if first {
		t.Error("nothing was refused")
	}
}
