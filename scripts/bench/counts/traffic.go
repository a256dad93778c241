package main

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// traffic makes the clients of a load, and counts what they achieve.
type traffic struct {
	addrs []string
	opts  []kgo.Opt // of every client

	mu     sync.Mutex
	since  time.Time
	totals totals
	err    error // of the first record that was not acknowledged
}

// totals is what the clients achieved in a period.
type totals struct {
	period           time.Duration
	batches, records int
	latencies        []time.Duration // from the time that a record was due until it was consumed
}

func newTraffic(addrs []string, opts []kgo.Opt) *traffic {
	return &traffic{addrs: addrs, opts: opts, since: time.Now()}
}

func (t *traffic) client(opts ...kgo.Opt) (*kgo.Client, error) {
	opts = append(opts, t.opts...)
	return kgo.NewClient(append(opts, kgo.SeedBrokers(t.addrs...), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.WithHooks(t))...)
}

// OnProduceBatchWritten implements kgo.HookProduceBatchWritten, which is called for each acknowledged batch.
func (t *traffic) OnProduceBatchWritten(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.ProduceBatchMetrics) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.totals.batches++
	t.totals.records += m.NumRecords
}

// acknowledged returns the callback for produced records. Errors count until ctx ends.
func (t *traffic) acknowledged(ctx context.Context) func(*kgo.Record, error) {
	return func(_ *kgo.Record, err error) {
		if err == nil || ctx.Err() != nil {
			return
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		t.err = cmp.Or(t.err, err)
	}
}

func (t *traffic) consumed(latency time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.totals.latencies = append(t.totals.latencies, latency)
}

func (t *traffic) failure() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err
}

// take returns the totals since the last call.
func (t *traffic) take() totals {
	t.mu.Lock()
	defer t.mu.Unlock()
	taken := t.totals
	taken.period = time.Since(t.since)
	t.totals = totals{}
	t.since = time.Now()
	return taken
}
