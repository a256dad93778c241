package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/flotilla-log/flotilla/client"
)

// dialKafka returns a franz-go client that logs in with SCRAM. The caller closes it.
func (c *cluster) dialKafka(user string, opts ...kgo.Opt) (*kgo.Client, error) {
	return c.dialKafkaWithDefaults(user, append([]kgo.Opt{
		kgo.MetadataMinAge(500 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 500 * time.Millisecond }),
		kgo.FetchMaxWait(time.Second),
	}, opts...)...)
}

func (c *cluster) dialKafkaWithDefaults(user string, opts ...kgo.Opt) (*kgo.Client, error) {
	seeds := c.procs.KafkaAddrs()
	if c.ordinary { // the spare broker never starts
		seeds = seeds[:replicas]
	}
	if c.unsecured() {
		return kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(seeds...)}, opts...)...)
	}
	return kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(seeds...),
		kgo.DialTLSConfig(c.serverTLS),
		kgo.SASL(scram.Auth{User: user, Pass: c.password}.AsSha256Mechanism()),
	}, opts...)...)
}

// kafka returns a client that is closed when the workload ends.
func (w *workload) kafka(opts ...kgo.Opt) (*kgo.Client, error) {
	k, err := w.dialKafka(appUser, opts...)
	if err == nil {
		w.cleanup(k.Close)
	}
	return k, err
}

// kafkaLogin logs in to one broker and lists the topics.
func (c *cluster) kafkaLogin(ctx context.Context, user string, broker int) error {
	k, err := c.dialKafka(user, kgo.SeedBrokers(c.procs.KafkaAddrs()[broker]))
	if err != nil {
		return err
	}
	defer k.Close()
	_, err = k.SeedBrokers()[0].Request(ctx, kmsg.NewPtrMetadataRequest())
	return err
}

// produceKeyed starts an idempotent producer that has several batches in flight.
func (w *workload) produceKeyed(topic string, pause time.Duration) (*ledger, error) {
	k, err := w.kafka(kgo.MaxBufferedRecords(200))
	if err != nil {
		return nil, err
	}
	return w.produceWith(k, topic, pause), nil
}

func (w *workload) produceWith(k *kgo.Client, topic string, pause time.Duration) *ledger {
	l := w.ledger()
	w.atEnd(k.Flush)
	w.send(pause, func(n int) error {
		key := fmt.Sprint("key-", n%17)
		body, acknowledged := l.next(key, 0)
		k.Produce(w.ctx, &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(body)}, func(_ *kgo.Record, err error) {
			if w.note(err); err == nil {
				acknowledged()
			}
		})
		return nil
	})
	return l
}

// poll returns the next records. A log truncation that the client detects is a violation.
func (w *workload) poll(ctx context.Context, k *kgo.Client) []*kgo.Record {
	fetches := k.PollFetches(ctx)
	fetches.EachError(func(_ string, _ int32, err error) {
		if _, lost := errors.AsType[*kgo.ErrDataLoss](err); lost {
			w.violation("%v", err)
		} else if ctx.Err() == nil {
			w.note(err)
		}
	})
	return fetches.Records()
}

// readKafka reads the committed records of a partition, up to its current end at least.
func (w *workload) readKafka(ctx context.Context, topic string, partition int32) (records []*kgo.Record, err error) {
	end, err := w.offset(ctx, topic, partition, client.Latest())
	if err != nil {
		return nil, err
	}
	k, err := w.dialKafka(appUser, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().AtStart()}}))
	if err != nil {
		return nil, err
	}
	defer k.Close()
	for next := int64(0); next < end; {
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%s/%d: read to offset %d of %d: %w", topic, partition, next, end, ctx.Err())
		}
		for _, r := range w.poll(ctx, k) {
			if next = r.Offset + 1; !r.Attrs.IsControl() {
				records = append(records, r)
			}
		}
	}
	return records, nil
}

func recordID(r *kgo.Record) string { return fmt.Sprintf("%s/%d@%d", r.Topic, r.Partition, r.Offset) }
