package benchcmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/recordcmd"
)

// The protocols that a benchmark may drive.
const (
	protocolGRPC  = "grpc"
	protocolKafka = "kafka"
)

// benchProducer is what a load needs of a producer.
type benchProducer interface {
	// produce sends one record; it waits while too much is under way. done is called once, on another goroutine, and
	// must not block.
	produce(ctx context.Context, topic string, key, value []byte, done func(error))
	// Close waits for all acknowledgements.
	close(ctx context.Context) error
}

func (o *benchOptions) newProducer(ctx context.Context, c *client.Client) (benchProducer, error) {
	if o.protocol == protocolKafka {
		return o.newKafkaProducer(ctx, c)
	}
	opts, err := o.producerOptions()
	if err != nil {
		return nil, err
	}
	p, err := c.NewProducer(opts...)
	if err != nil {
		return nil, cli.WithCode(cli.ExitUsage, err)
	}
	return nativeProducer{p}, nil
}

type nativeProducer struct{ p *client.Producer }

func (n nativeProducer) produce(ctx context.Context, topic string, key, value []byte, done func(error)) {
	n.p.ProduceAsync(ctx, &client.Record{Topic: topic, Key: key, Value: value},
		func(_ *client.Record, err error) { done(err) })
}

func (n nativeProducer) close(ctx context.Context) error { return n.p.Close(ctx) }

// kafkaProducer produces through the Kafka listeners with franz-go. Like Flotilla's own client, it is idempotent and
// has acks=all.
type kafkaProducer struct{ k *kgo.Client }

func (o *benchOptions) newKafkaProducer(ctx context.Context, c *client.Client) (benchProducer, error) {
	codecs := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	codec, ok := codecs[o.compression]
	if !ok {
		return nil, cli.UsageErrorf("--compression: %q is not one of none, gzip, snappy, lz4, zstd", o.compression)
	}
	k, err := kafkaClient(ctx, o.app, c, kgo.ProducerBatchCompression(codec),
		kgo.ProducerBatchMaxBytes(int32(o.batchBytes)),
		kgo.ProducerLinger(o.linger), kgo.MaxBufferedBytes(int(o.buffer)), kgo.MaxBufferedRecords(int(o.buffer)),
		kgo.RecordDeliveryTimeout(30*time.Second))
	return kafkaProducer{k}, err
}

func (p kafkaProducer) produce(ctx context.Context, topic string, key, value []byte, done func(error)) {
	p.k.Produce(ctx, &kgo.Record{Topic: topic, Key: key, Value: value}, func(_ *kgo.Record, err error) { done(err) })
}

func (p kafkaProducer) close(ctx context.Context) error {
	err := p.k.Flush(ctx)
	p.k.Close()
	return err
}

// kafkaClient connects to the brokers' default Kafka listeners. It proves who it is by the certificate, password or
// token that c uses, too.
func kafkaClient(ctx context.Context, a *cli.App, c *client.Client, opts ...kgo.Opt) (*kgo.Client, error) {
	seeds, err := kafkaSeeds(ctx, c)
	if err != nil {
		return nil, err
	}
	opts = append(opts, kgo.SeedBrokers(seeds...), kgo.ClientID("flotilla-bench"))
	if a.TLSDir != "" {
		cfg, err := client.LoadTLS(a.TLSDir)
		if err != nil {
			return nil, cli.WithCode(cli.ExitUsage, err)
		}
		opts = append(opts, kgo.DialTLSConfig(cfg))
	}
	if a.User != "" {
		password, err := a.Settings().Password()
		if err != nil {
			return nil, cli.WithCode(cli.ExitUsage, fmt.Errorf("--password-file: %w", err))
		}
		opts = append(opts, kgo.SASL(scram.Auth{User: a.User, Pass: password}.AsSha512Mechanism()))
	}
	if a.TokenFile != "" {
		opts = append(opts, kgo.SASL(oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
			token, err := a.Settings().Token(ctx)
			return oauth.Auth{Token: token}, err
		})))
	}
	k, err := kgo.NewClient(opts...)
	return k, cli.WithCode(cli.ExitUsage, err)
}

// kafkaSeeds returns the addresses of the default Kafka listeners of all brokers that are alive.
func kafkaSeeds(ctx context.Context, c *client.Client) ([]string, error) {
	s, err := c.Admin().Status(ctx)
	if err != nil {
		return nil, err
	}
	var seeds []string
	for _, b := range s.Brokers {
		for _, l := range b.KafkaListeners {
			if l.Name == api.DefaultKafkaListener && b.State == client.BrokerAlive {
				seeds = append(seeds, l.Address)
			}
		}
	}
	if len(seeds) == 0 {
		return nil, cli.WithCode(cli.ExitRefused, errors.New("no broker has a Kafka listener (--kafka-addr)"))
	}
	return seeds, nil
}

// kafkaSource reads partitions through the Kafka listeners, for ever or up to given offsets.
type kafkaSource struct {
	k    *kgo.Client
	ends map[client.TopicPartition]int64 // of the partitions that are not read to their ends yet; nil: it reads for ever
}

// newKafkaSource reads each partition from its offset in from up to that in ends, or for ever if ends is nil.
func newKafkaSource(
	ctx context.Context, a *cli.App, c *client.Client, from, ends map[client.TopicPartition]int64,
) (*kafkaSource, error) {
	offsets := map[string]map[int32]kgo.Offset{}
	for tp, at := range from {
		if offsets[tp.Topic] == nil {
			offsets[tp.Topic] = map[int32]kgo.Offset{}
		}
		offsets[tp.Topic][tp.Partition] = kgo.NewOffset().At(at)
	}
	s := &kafkaSource{}
	if ends != nil {
		s.ends = map[client.TopicPartition]int64{}
		for tp, end := range ends {
			if end > from[tp] {
				s.ends[tp] = end
			}
		}
	}
	var err error
	// The last record may be the marker of a transaction, which tells passed that the end is reached.
	s.k, err = kafkaClient(ctx, a, c, kgo.ConsumePartitions(offsets), kgo.FetchMaxWait(500*time.Millisecond),
		kgo.KeepControlRecords())
	return s, err
}

func (s *kafkaSource) Poll(ctx context.Context) ([]*client.Record, error) {
	return recordcmd.PollFor(ctx, true, recordcmd.PollInterval, func(ctx context.Context) ([]*client.Record, error) {
		fetches := s.k.PollFetches(ctx)
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		for _, e := range fetches.Errors() {
			return nil, fmt.Errorf("%s/%d: %w", e.Topic, e.Partition, e.Err)
		}
		var out []*client.Record
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Attrs.IsControl() {
				return
			}
			out = append(out, &client.Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Key: r.Key,
				Value: r.Value})
		})
		s.passed(fetches)
		return out, nil
	})
}

// passed notes which partitions have been read to their ends.
func (s *kafkaSource) passed(fetches kgo.Fetches) {
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		tp := client.TopicPartition{Topic: p.Topic, Partition: p.Partition}
		if n := len(p.Records); n > 0 && s.ends[tp] > 0 && p.Records[n-1].Offset+1 >= s.ends[tp] {
			delete(s.ends, tp)
		}
	})
}

func (s *kafkaSource) Finished(context.Context) (bool, error) {
	return s.ends != nil && len(s.ends) == 0, nil
}

func (s *kafkaSource) Close() error {
	s.k.Close()
	return nil
}

// newSource reads partitions from their beginnings to the ends.
func (o *benchOptions) newSource(
	ctx context.Context, c *client.Client, tps []client.TopicPartition, ends map[client.TopicPartition]int64,
) (recordcmd.RecordSource, error) {
	if o.protocol != protocolKafka {
		return recordcmd.NewPartitionSource(c, tps, ends,
			recordcmd.ConsumeOptions{Start: recordcmd.StartAt{Kind: recordcmd.StartEarliest}})
	}
	from, err := recordcmd.OffsetsAt(ctx, c, tps, client.Earliest())
	if err != nil {
		return nil, err
	}
	return newKafkaSource(ctx, o.app, c, from, ends)
}

// endOfTopic reads what comes after the present end of a topic.
func endOfTopic(ctx context.Context, a *cli.App, c *client.Client, topic string) (*kafkaSource, error) {
	n, err := cli.RequireTopic(ctx, c, topic)
	if err != nil {
		return nil, err
	}
	tps, err := recordcmd.ChoosePartitions(topic, n, nil)
	if err != nil {
		return nil, err
	}
	from, err := recordcmd.EndOffsets(ctx, c, tps)
	if err != nil {
		return nil, err
	}
	return newKafkaSource(ctx, a, c, from, nil)
}

// Printed implements RecordSource: there is nothing to commit.
func (s *kafkaSource) Printed(context.Context, []*client.Record) error { return nil }
