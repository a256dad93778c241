package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/scripts/chaos/aggregates"
	"github.com/flotilla-log/flotilla/scripts/chaos/copying"
	"github.com/flotilla-log/flotilla/scripts/chaos/history"
	"github.com/flotilla-log/flotilla/scripts/chaos/unsettled"
	"github.com/flotilla-log/flotilla/scripts/chaos/working"
	"github.com/flotilla-log/flotilla/scripts/measure"
)

const sessionTimeout = 2 * time.Second

var errCalm = errors.New("the cuts are over")

// workload is the clients of one cluster. They run through all cuts, until stop.
type workload struct {
	ctx     context.Context // ends with stop
	cancel  context.CancelFunc
	writers sync.WaitGroup // the goroutines of the streams, the table and the unsettled messages
	wg      sync.WaitGroup // those of the transactions and the queue
	calm    atomic.Bool    // the cuts are over, and no new work begins
	rng     *rand.Rand     // for the main goroutine
	rec     *history.Recorder

	addrs     []string
	client    *client.Client
	clients   []*client.Client
	producers []*client.Producer

	streams      []*stream
	small        *stream
	transactions *copying.Work
	queue        *working.Work
	table        *aggregates.Work
	unsettled    *unsettled.Work
}

func newWorkload(ctx context.Context, addrs []string, rng *rand.Rand) (w *workload, err error) {
	w = &workload{addrs: addrs, rng: rng, rec: history.NewRecorder()}
	w.ctx, w.cancel = context.WithCancel(ctx)
	w.client, err = w.newClient()
	return w, err
}

func (w *workload) newClient() (*client.Client, error) {
	c, err := client.New(w.addrs, client.WithRetryBackoff(50*time.Millisecond, 200*time.Millisecond))
	if err == nil {
		w.clients = append(w.clients, c)
	}
	return c, err
}

func (w *workload) fork() *rand.Rand { return rand.New(rand.NewPCG(w.rng.Uint64(), 0)) }

// startAll starts small and large batches, transactions, two queues and a compacted topic. Segments are small, so that
// cuts also come while they roll.
func (w *workload) startAll(partitions int32) error {
	settings := map[string]string{"segment.bytes": "65536"}
	ignore := func(string, error) {} // errors are expected, and the history has each outcome
	w.transactions = &copying.Work{Rec: w.rec, Client: w.client, NewClient: w.newClient, Produced: w.produced,
		Note: ignore, Rest: w.rest, SessionTimeout: sessionTimeout, Settings: settings}
	if err := w.transactions.Start(w.ctx, &w.wg); err != nil {
		return err
	}
	w.queue = &working.Work{Rec: w.rec, Client: w.client, NewClient: w.newClient, Produced: w.produced,
		Note: ignore, Rest: w.rest, Calm: w.calm.Load, Settings: settings, Rand: w.fork()}
	if err := w.queue.Start(w.ctx, &w.wg); err != nil {
		return err
	}
	if err := errors.Join(w.startTable(), w.startUnsettled()); err != nil {
		return err
	}
	settings = map[string]string{"segment.bytes": "4194304"}
	large := &stream{topic: "large", partitions: 2, recordBytes: 400 << 10, window: 2, pause: 100 * time.Millisecond}
	if err := w.startStream(large, settings); err != nil {
		return err
	}
	w.small = &stream{topic: "small", partitions: partitions, recordBytes: 4 << 10, window: 4 * int(partitions)}
	return w.startStream(w.small, settings)
}

// startTable overwrites the keys of a compacted topic.
func (w *workload) startTable() error {
	w.table = &aggregates.Work{Topic: "table", Compacted: true}
	p, err := w.topicProducer(w.table.Topic, 1, map[string]string{"cleanup.policy": "compact", "key.index": "true",
		"segment.bytes": "65536", "min.cleanable.dirty.ratio": "0.01"})
	if err != nil {
		return err
	}
	for range 8 {
		rng := w.fork()
		w.writers.Go(func() {
			for err := w.rest(); err == nil; err = w.rest() {
				_ = w.table.Produce(p, rng) // it records the outcome
			}
		})
	}
	return nil
}

// topicProducer creates a topic and a producer.
func (w *workload) topicProducer(topic string, partitions int32, settings map[string]string) (*client.Producer, error) {
	spec := client.TopicSpec{Name: topic, Partitions: partitions, ReplicationFactor: brokers, Settings: settings}
	if _, err := w.client.Admin().CreateTopic(w.ctx, spec); err != nil {
		return nil, err
	}
	p, err := w.client.NewProducer(client.WithCompression(record.None))
	if err == nil {
		w.producers = append(w.producers, p)
	}
	return p, err
}

func (w *workload) rest() error {
	if w.calm.Load() {
		return errCalm
	}
	return measure.Pause(w.ctx, 20*time.Millisecond)
}

func (w *workload) produced(op history.Produce, start time.Duration, offset int64, err error) {
	op.Span, op.Offset = w.rec.Since(start), history.Unassigned
	switch {
	case err == nil:
		op.Outcome, op.Offset = history.OK, offset
	case errors.Is(err, client.ErrOutcomeUnknown):
		op.Outcome = history.Unknown
	default:
		op.Outcome = history.Failed
	}
	w.rec.Produce(op)
}

// stop ends the work, and abandons the records that are under way.
func (w *workload) stop() {
	w.cancel()
	for _, p := range w.producers {
		_ = p.Close(w.ctx)
	}
	w.producers = nil
	w.writers.Wait()
	w.wg.Wait()
}

func (w *workload) close() {
	w.cancel()
	for _, c := range w.clients {
		_ = c.Close()
	}
	w.stop()
}
