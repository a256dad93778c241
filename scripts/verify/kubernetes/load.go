package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	topic           = "events"
	partitions      = 6
	produceInterval = 20 * time.Millisecond
	deliveryTimeout = 2 * time.Minute // the Java client's default
	// The producer's retries would hide an outage, so latency is bounded too: by the Java client's request timeout.
	maxLatency = 30 * time.Second
)

// load is an idempotent producer. The value of a record is its sequence number in its partition, and therefore the
// offset at which it must be stored.
type load struct {
	producer *kgo.Client
	log      *os.File
	options  []kgo.Opt
	stop     context.CancelFunc
	running  sync.WaitGroup

	mu          sync.Mutex
	sent, acked [partitions]int64
	slowest     time.Duration // since the last checkpoint
	err         error         // the first
}

// start connects through the client service, and produces until verify or close.
func (l *load) start(config *tls.Config) (err error) {
	if l.log, err = os.Create("/var/log/producer.log"); err != nil { // ./cluster mounts its log directory there
		return err
	}
	logger := kgo.BasicLogger(l.log, kgo.LogLevelDebug, func() string { return time.Now().Format("15:04:05.000 ") })
	dialer := tls.Dialer{Config: config, NetDialer: &net.Dialer{Resolver: resolver, Timeout: 10 * time.Second}}
	l.options = []kgo.Opt{kgo.SeedBrokers(serviceHost("flotilla", namespace) + ":9092"), kgo.Dialer(dialer.DialContext)}
	l.producer, err = kgo.NewClient(append(l.options, kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.RecordDeliveryTimeout(deliveryTimeout), kgo.StopProducerOnDataLossDetected(), kgo.WithLogger(logger))...)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	l.stop = stop
	l.running.Go(func() {
		tick := time.Tick(produceInterval)
		for i := int32(0); ctx.Err() == nil; i++ {
			l.produce(i % partitions)
			<-tick
		}
	})
	return nil
}

func (l *load) close() {
	if l.producer != nil {
		l.stop()
		l.producer.Close()
		l.running.Wait()
		l.log.Close()
	}
}

func (l *load) nextSequence(partition int32) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent[partition]++
	return l.sent[partition] - 1
}

func (l *load) produce(partition int32) {
	sequence, began := l.nextSequence(partition), time.Now()
	r := &kgo.Record{Topic: topic, Partition: partition, Value: strconv.AppendInt(nil, sequence, 10)}
	l.producer.Produce(context.Background(), r, func(r *kgo.Record, err error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if err == nil && r.Offset != sequence {
			err = fmt.Errorf("acknowledged at offset %d", r.Offset)
		}
		if err == nil {
			l.acked[partition]++
			l.slowest = max(l.slowest, time.Since(began))
		} else if l.err == nil {
			l.err = fmt.Errorf("produce record %d to partition %d: %w", sequence, partition, err)
		}
	})
}

func (l *load) counts() (sent, acked [partitions]int64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sent, l.acked, l.err
}

// checkpoint waits until every partition has acknowledged a new record. It returns the highest latency since the last
// checkpoint, and the producer's first error.
func (l *load) checkpoint(ctx context.Context) (time.Duration, error) {
	sent, _, _ := l.counts()
	err := poll(ctx, func() error {
		_, acked, failed := l.counts()
		for p := range partitions {
			if failed == nil && acked[p] <= sent[p] {
				return fmt.Errorf("partition %d is stalled at offset %d", p, acked[p])
			}
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	slowest := l.slowest
	l.slowest = 0
	return slowest, l.err
}

// verify stops the producer and compares the topic with what was acknowledged. It returns the number of records.
func (l *load) verify(ctx context.Context) (int, error) {
	l.stop()
	l.running.Wait()
	if err := l.producer.Flush(ctx); err != nil {
		return 0, err
	}
	_, acked, err := l.counts()
	if err != nil {
		return 0, err
	}
	consumer, err := kgo.NewClient(append(l.options, kgo.ConsumeTopics(topic))...)
	if err != nil {
		return 0, err
	}
	defer consumer.Close()
	var read, ends [partitions]int64
	total := 0
	for read != acked {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return 0, fmt.Errorf("read %v of %v records: %w", read, acked, err)
		}
		fetches.EachPartition(func(p kgo.FetchTopicPartition) { ends[p.Partition] = p.HighWatermark })
		for _, r := range fetches.Records() {
			p := r.Partition
			if ends[p] != acked[p] {
				return 0, fmt.Errorf("partition %d has %d records, but %d were acknowledged", p, ends[p], acked[p])
			}
			if r.Offset != read[p] || string(r.Value) != strconv.FormatInt(read[p], 10) {
				return 0, fmt.Errorf("partition %d: record %d is %q at offset %d", p, read[p], r.Value, r.Offset)
			}
			read[p]++
			total++
		}
	}
	return total, nil
}
