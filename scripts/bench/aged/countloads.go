package main

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

const (
	countedTopic = "counts"
	// The keyed loads have the shape of the OpenMessaging Benchmark's usual workload.
	keyedPartitions = 100
	keyedClients    = 4
	keyedRate       = 5000
	keyedLinger     = 5 * time.Millisecond
	keyedBatchBytes = 128 << 10
	keyedBuffered   = 1000 // records of one producer that may be unacknowledged
)

// countedLoads are the loads of the row counts. Each runs until its context ends.
var countedLoads = map[string]struct {
	partitions int
	run        func(context.Context, *traffic) error
}{
	"single":  {1, inLockstep(1)},
	"request": {keyedPartitions, inLockstep(keyedPartitions)},
	"keyed":   {keyedPartitions, keyed(keyedRate)},
	"full":    {keyedPartitions, keyed(0)},
}

// traffic makes the clients of a load, and counts what they achieve.
type traffic struct {
	opts []kgo.Opt // of every client
	// fail ends the load with the error of a record that was not acknowledged.
	fail context.CancelCauseFunc

	mu     sync.Mutex
	totals totals
}

type totals struct {
	batches, records float64
	latencies        []time.Duration // from the time that a record was due until it was consumed
}

func (t *traffic) client(opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(append(opts, t.opts...), kgo.DefaultProduceTopic(countedTopic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.WithHooks(t))...)
}

// OnProduceBatchWritten implements kgo.HookProduceBatchWritten, which is called for each acknowledged batch.
func (t *traffic) OnProduceBatchWritten(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.ProduceBatchMetrics) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.totals.batches++
	t.totals.records += float64(m.NumRecords)
}

func (t *traffic) acknowledged(_ *kgo.Record, err error) {
	if err != nil {
		t.fail(err)
	}
}

func (t *traffic) consumed(latency time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.totals.latencies = append(t.totals.latencies, latency)
}

// take returns the totals since the last call.
func (t *traffic) take() totals {
	t.mu.Lock()
	defer t.mu.Unlock()
	taken := t.totals
	t.totals = totals{}
	return taken
}

// inLockstep sends one record to each partition, and waits for all acknowledgements before the next round. The requests
// therefore do not depend on the machine's speed.
func inLockstep(partitions int32) func(context.Context, *traffic) error {
	return func(ctx context.Context, t *traffic) error {
		producer, err := t.client(kgo.ManualFlushing(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		if err != nil {
			return err
		}
		defer producer.Close()
		for ctx.Err() == nil {
			for p := range partitions {
				producer.Produce(ctx, &kgo.Record{Partition: p, Value: stamped(time.Now())}, t.acknowledged)
			}
			_ = producer.Flush(ctx) // fails only when the load ends
		}
		return nil
	}
}

// keyed has producers with random keys and consumers. rate is in records per second; 0 means as many as possible.
func keyed(rate int) func(context.Context, *traffic) error {
	return func(ctx context.Context, t *traffic) error {
		g, ctx := errgroup.WithContext(ctx)
		for i := range int32(keyedClients) {
			g.Go(func() error { return produceKeyed(ctx, t, rate/keyedClients) })
			g.Go(func() error { return consumeKeyed(ctx, t, i) })
		}
		return g.Wait()
	}
}

func produceKeyed(ctx context.Context, t *traffic, rate int) error {
	producer, err := t.client(kgo.ProducerLinger(keyedLinger), kgo.ProducerBatchMaxBytes(keyedBatchBytes),
		kgo.MaxBufferedRecords(keyedBuffered))
	if err != nil {
		return err
	}
	defer producer.Close()
	for due := time.Now(); ctx.Err() == nil; {
		if rate == 0 {
			due = time.Now()
		} else {
			due = due.Add(time.Second / time.Duration(rate))
		}
		if wait := time.Until(due); wait > 0 {
			_ = measure.Pause(ctx, wait) // fails only when the load ends
		}
		key := strconv.AppendUint(nil, rand.Uint64(), 16)
		producer.Produce(ctx, &kgo.Record{Key: key, Value: stamped(due)}, t.acknowledged)
	}
	return nil
}

// consumeKeyed reads one consumer's share of the partitions.
func consumeKeyed(ctx context.Context, t *traffic, consumer int32) error {
	const share = keyedPartitions / keyedClients
	assigned := map[int32]kgo.Offset{}
	for p := consumer * share; p < (consumer+1)*share; p++ {
		assigned[p] = kgo.NewOffset().AtStart()
	}
	c, err := t.client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{countedTopic: assigned}))
	if err != nil {
		return err
	}
	defer c.Close()
	for {
		fetches := c.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err := fetches.Err(); err != nil {
			return err
		}
		now := time.Now()
		fetches.EachRecord(func(r *kgo.Record) { t.consumed(now.Sub(stampOf(r.Value))) })
	}
}

// stamped returns a value that begins with the time at which it is due to be sent.
func stamped(due time.Time) []byte {
	value := make([]byte, recordBytes)
	binary.LittleEndian.PutUint64(value, uint64(due.UnixNano()))
	return value
}

func stampOf(value []byte) time.Time { return time.Unix(0, int64(binary.LittleEndian.Uint64(value))) }
