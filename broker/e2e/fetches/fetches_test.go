package fetches

import (
	"math"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
	"github.com/flotilla-log/flotilla/scripts/leaks"
)

func TestMain(m *testing.M) { leaks.Main(m, leaks.OfBrokers()...) }

type suite struct {
	*testing.T
	c *brokertest.Cluster
	// beforeRead is called before a fetch reads the records of a partition.
	beforeRead *atomic.Pointer[func()]
}

func TestFetches(t *testing.T) {
	s := suite{beforeRead: new(atomic.Pointer[func()])}
	s.c = brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.Seams.BeforeTask = func(task, subject string) {
			if f := s.beforeRead.Load(); f != nil && task == panics.Background && subject == "read" {
				(*f)()
			}
		}
	}})
	for _, test := range []struct {
		name string
		run  func(suite)
	}{
		{"allocations", testAllocations},
		{"a woken fetch reads only what changed", testReadsOnlyChanges},
		{"a batch that commits meanwhile joins the response", testLingerJoins},
		{"a batch that stays invisible delays the response briefly", testLingerEnds},
		{"partitions get room in order", testOrder},
		{"a batch that does not fit ends the wait", testFullResponse},
		{"an interrupt ends the wait", testInterrupt},
		{"a session hears of changes in idle partitions", testParkedSession},
		{"idle partitions keep their turns", testParkedOrder},
		{"a stream hears of changes in idle partitions", testParkedStream},
	} {
		t.Run(test.name, func(t *testing.T) {
			s.T, s.c.T = t, t
			defer s.beforeRead.Store(nil)
			test.run(s)
		})
	}
	s.c.T = t
}

// request asks for the first partitions of a topic, from an offset.
func request(topic string, partitions int32, from record.Offset) api.FetchRequest {
	req := api.FetchRequest{MaxWait: brokertest.Patience}
	for p := range partitions {
		req.Partitions = append(req.Partitions,
			api.FetchPartition{TopicPartition: api.TopicPartition{Topic: topic, Partition: p}, Offset: from})
	}
	return req
}

// fetch returns the number of batches that each partition gave.
func (s suite) fetch(req api.FetchRequest) []int {
	results, err := s.c.Broker(1).Fetch(s.Context(), req)
	if err != nil {
		s.Fatal(err)
	}
	batches := make([]int, len(results))
	for i, r := range results {
		if r.Err != nil {
			s.Fatal(r.Err)
		}
		batches[i] = len(r.Batches)
	}
	return batches
}

func (s suite) expect(req api.FetchRequest, want ...int) {
	s.Helper()
	if got := s.fetch(req); !slices.Equal(got, want) {
		s.Fatalf("the partitions gave %v batches, want %v", got, want)
	}
}

// allocations returns the least of several fetches, because the count includes the broker's background work.
func (s suite) allocations(req api.FetchRequest) int {
	least := math.MaxInt
	for range 50 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		s.fetch(req)
		runtime.ReadMemStats(&after)
		least = min(least, int(after.Mallocs-before.Mallocs))
	}
	return least
}

// A partition without records costs no allocation, also if the fetch waits. One with a cached batch costs its list.
func testAllocations(s suite) {
	const few, many, slack = 2, 22, 5
	s.c.CreateTopic("counts", many, 1)
	for p := range int32(many) {
		s.c.Produce("counts", p, "x")
	}
	for from, each := range map[record.Offset]int{0: 1, 1: 0} {
		small, large := request("counts", few, from), request("counts", many, from)
		small.MaxWait, large.MaxWait = time.Microsecond, time.Microsecond
		a, b := s.allocations(small), s.allocations(large)
		s.Logf("from offset %d: %d allocations for %d partitions, %d for %d", from, a, few, b, many)
		if b > a+each*(many-few)+slack {
			s.Errorf("from offset %d: more than %d allocations for each partition", from, each)
		}
	}
}

func testReadsOnlyChanges(s suite) {
	s.c.CreateTopic("changes", 3, 1)
	s.c.Produce("changes", 1, "x")
	s.c.Produce("changes", 2, "x")
	reads := 0
	s.beforeRead.Store(new(func() {
		reads++
		if reads == 1 { // the fetch has found partition 0 empty
			s.c.Produce("changes", 0, strings.Repeat("x", 1000))
		}
	}))
	req := request("changes", 3, 0)
	req.MinBytes = 1000
	s.expect(req, 1, 1, 1)
	if reads != 3 {
		s.Errorf("%d reads for 3 batches", reads)
	}
}

func testLingerJoins(s suite) {
	s.c.CreateTopic("joins", 3, 1)
	s.c.Produce("joins", 2, "x")
	s.beforeRead.Store(new(func() { // the fetch has found the other partitions empty
		s.beforeRead.Store(nil)
		s.c.Produce("joins", 0, "x")
		s.c.Produce("joins", 1, "x")
	}))
	s.expect(request("joins", 3, 0), 1, 1, 1)
}

// The first batch of a transaction is in the log, but a reader of committed records does not get to see it.
func testLingerEnds(s suite) {
	b := s.c.Broker(1)
	s.c.CreateTopic("ends", 2, 1)
	s.c.Produce("ends", 1, "x")
	var id api.ProducerID
	s.c.Eventually("a transactional producer", func() (err error) {
		id, err = b.InitTransactions(s.Context(), api.InitTransactionsRequest{TransactionalID: "t", Timeout: time.Minute})
		return err
	})
	req := request("ends", 2, 0)
	req.Isolation, req.Waited = record.ReadCommitted, new(time.Duration)
	s.beforeRead.Store(new(func() { // the fetch has found partition 0 empty
		s.beforeRead.Store(nil)
		batch := recordtest.Batch(1, 1, recordtest.Producer(id.ID, id.Epoch, 0), recordtest.Transactional())
		_, err := b.Append(s.Context(), api.AppendRequest{TopicPartition: req.Partitions[0].TopicPartition,
			TransactionalID: "t", Batch: batch})
		if err != nil {
			s.Error(err)
		}
	}))
	s.expect(req, 0, 1)
	if *req.Waited == 0 || *req.Waited >= req.MaxWait {
		s.Errorf("the fetch has waited for %s", *req.Waited)
	}
	*req.Waited = 0
	s.expect(req, 0, 1)
	if *req.Waited != 0 {
		s.Errorf("the fetch has waited for %s behind an open transaction", *req.Waited)
	}
}

func testOrder(s suite) {
	s.c.CreateTopic("order", 3, 1)
	for p, bytes := range []int{1000, 1000, 10} {
		s.c.Produce("order", int32(p), strings.Repeat("x", bytes))
	}
	req := request("order", 3, 0)
	req.MaxBytes = 1
	s.expect(req, 1, 0, 0)
	req.MaxBytes = 1500
	s.expect(req, 1, 0, 1)
}

// The large batch comes first in the next fetch, so waiting for MinBytes would only delay it.
func testFullResponse(s suite) {
	s.c.CreateTopic("full", 2, 1)
	s.c.Produce("full", 1, "x")
	s.beforeRead.Store(new(func() { // the fetch has found partition 0 empty
		s.beforeRead.Store(nil)
		s.c.Produce("full", 0, strings.Repeat("x", 100<<10))
	}))
	req := request("full", 2, 0)
	req.MinBytes, req.MaxBytes, req.Waited = 1000, 64<<10, new(time.Duration)
	s.expect(req, 0, 1)
	if *req.Waited >= req.MaxWait/2 {
		s.Errorf("the fetch has waited for %s", *req.Waited)
	}
	s.expect(req, 1, 0)
}

func testInterrupt(s suite) {
	s.c.CreateTopic("interrupted", 1, 1)
	s.c.Produce("interrupted", 0, "x")
	interrupt := make(chan struct{}, 1)
	interrupt <- struct{}{}
	req := request("interrupted", 1, 1)
	req.Interrupt = interrupt
	s.expect(req, 0)
	if len(interrupt) > 0 {
		s.Error("the fetch has waited until its time was up")
	}
}
