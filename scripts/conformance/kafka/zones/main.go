// Command zones measures reads from followers on three brokers in three racks: the share of consumed bytes that stay in
// the consumer's rack, and the end-to-end latency with and without a rack. Latency is reported only for partitions that
// are led in another rack, since the others are read from their leaders either way.
package main

import (
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const (
	partitions = 6
	valueBytes = 1000
	nearRack   = "zone-1" // of broker 1
)

var (
	flotilla = flag.String("flotilla", "../../../bin/flotilla", "the broker binary")
	duration = flag.Duration("time", 4*time.Second, "how long to produce for each row")
	rate     = flag.Int("rate", 1000, "records per second")
)

func main() {
	flag.Parse()
	procs.Main("zones", run)
}

type bench struct {
	cluster *procs.Cluster
	client  *client.Client
	records int
}

// consumer passes all records of a topic to got.
type consumer func(ctx context.Context, topic, rack string, got func(partition int32, value []byte)) error

func run(ctx context.Context) (err error) {
	b := bench{records: int(duration.Seconds() * float64(*rate))}
	if *rate <= 0 || b.records < partitions {
		return fmt.Errorf("-time and -rate must give at least %d records", partitions)
	}
	b.cluster, b.client, err = procs.Serve(ctx, procs.Config{Binary: *flotilla, Brokers: 3, Kafka: true, Metrics: true,
		Wrap: func(i int, argv []string) []string { return append(argv, "--rack", fmt.Sprint("zone-", i+1)) }})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.client.Close(), b.cluster.Close()) }()
	fmt.Println("| Consumer | Rack | Bytes from " + nearRack + " | p50 | p99 |\n|---|---|---|---|---|")
	for _, rack := range []string{"", nearRack} {
		if err := errors.Join(b.row(ctx, "go", rack, b.native), b.row(ctx, "franz-go", rack, b.kafka)); err != nil {
			return err
		}
	}
	return nil
}

func (b bench) row(ctx context.Context, name, rack string, consume consumer) error {
	ctx, cancel := context.WithTimeout(ctx, *duration+time.Minute)
	defer cancel()
	topic := name + "-" + rack
	spec := client.TopicSpec{Name: topic, Partitions: partitions, ReplicationFactor: 3}
	if _, err := b.client.Admin().CreateTopic(ctx, spec); err != nil {
		return err
	}
	var latencies [partitions][]time.Duration
	began := time.Now()
	g, running := errgroup.WithContext(ctx)
	g.Go(func() error { return b.produce(running, topic, began) })
	g.Go(func() error {
		return consume(running, topic, rack, func(p int32, value []byte) {
			latencies[p] = append(latencies[p], time.Since(began)-time.Duration(binary.BigEndian.Uint64(value)))
		})
	})
	if err := g.Wait(); err != nil {
		return err
	}
	m, err := b.client.Metadata(ctx, topic)
	if err != nil {
		return err
	}
	var far []time.Duration
	for i, p := range m.Topics[0].Partitions {
		if p.Leader != 1 {
			far = append(far, latencies[i]...)
		}
	}
	if len(far) == 0 {
		return errors.New("broker 1 leads all partitions")
	}
	slices.Sort(far)
	share, err := b.nearShare(ctx, topic)
	if err == nil {
		fmt.Printf("| %s | %s | %.2f %% | %.2f ms | %.2f ms |\n", name, rack, 100*share,
			1000*far[len(far)/2].Seconds(), 1000*far[len(far)*99/100].Seconds())
	}
	return err
}

// nearShare returns the share of a topic's fetched bytes that broker 1 has served.
func (b bench) nearShare(ctx context.Context, topic string) (float64, error) {
	var bytes [3]float64
	for i := range bytes {
		m, err := b.cluster.Metrics(ctx, i)
		if err != nil {
			return 0, err
		}
		bytes[i] = m[fmt.Sprintf("flotilla_topic_fetched_bytes_total{topic=%q}", topic)]
	}
	return bytes[0] / (bytes[0] + bytes[1] + bytes[2]), nil
}

// produce leaves the consumer a second to connect. Each value starts with the time of sending.
func (b bench) produce(ctx context.Context, topic string, began time.Time) error {
	p, err := b.client.NewProducer(client.WithPartitioner(client.Manual()), client.WithLinger(0))
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	for i := range b.records {
		due := began.Add(time.Second + time.Duration(i)*time.Second/time.Duration(*rate))
		if measure.Pause(ctx, time.Until(due)) != nil {
			break
		}
		r := &client.Record{Topic: topic, Partition: int32(i % partitions), Value: make([]byte, valueBytes)}
		binary.BigEndian.PutUint64(r.Value, uint64(time.Since(began)))
		p.ProduceAsync(ctx, r, func(_ *client.Record, err error) {
			if err != nil {
				fail(err)
			}
		})
	}
	return errors.Join(p.Close(ctx), context.Cause(ctx))
}

func (b bench) native(ctx context.Context, topic, rack string, got func(int32, []byte)) error {
	k, err := b.client.NewConsumer(client.WithRack(rack))
	if err != nil {
		return err
	}
	defer func() { _ = k.Close() }()
	for p := range int32(partitions) {
		if err := k.Assign(client.Assignment{Topic: topic, Partition: p}); err != nil {
			return err
		}
	}
	for n := 0; n < b.records; {
		records, err := k.Poll(ctx)
		if err != nil {
			return err
		}
		for _, r := range records {
			got(r.Partition, r.Value)
		}
		n += len(records)
	}
	return nil
}

func (b bench) kafka(ctx context.Context, topic, rack string, got func(int32, []byte)) error {
	k, err := kgo.NewClient(kgo.SeedBrokers(b.cluster.KafkaAddrs()...), kgo.ConsumeTopics(topic), kgo.Rack(rack),
		kgo.FetchMaxWait(500*time.Millisecond))
	if err != nil {
		return err
	}
	defer k.Close()
	for n := 0; n < b.records; {
		fetches := k.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(func(r *kgo.Record) { got(r.Partition, r.Value) })
		n += fetches.NumRecords()
	}
	return nil
}
