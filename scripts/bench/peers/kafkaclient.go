package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// kafkaClient drives any system that speaks Kafka's protocol, with franz-go and its defaults, but without compression,
// which Kafka's own client has not by default either.
type kafkaClient struct {
	seeds []string
	certs *certificates
	one   *kgo.Client // for single records and questions
}

func (k *kafkaClient) connect(seeds []string) (err error) {
	k.seeds = seeds
	// By default franz-go looks for a new leader only every 5 s, which would hide how long a failover takes.
	k.one, err = k.client(kgo.MetadataMinAge(100 * time.Millisecond))
	return err
}

func (k *kafkaClient) client(opts ...kgo.Opt) (*kgo.Client, error) {
	opts = append(opts, kgo.SeedBrokers(k.seeds...), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if k.certs != nil {
		opts = append(opts, kgo.DialTLSConfig(k.certs.client))
	}
	return kgo.NewClient(opts...)
}

func (k *kafkaClient) disconnect() {
	if k.one != nil {
		k.one.Close()
	}
}

// serving waits until all servers are there, so that they can have three replicas of a topic.
func (k *kafkaClient) serving(ctx context.Context) error {
	return until(ctx, bootLimit, func(ctx context.Context) error { return k.listed(ctx, servers) })
}

// listed returns nil if the metadata has exactly n servers.
func (k *kafkaClient) listed(ctx context.Context, n int) error {
	m, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, k.one)
	if err == nil && len(m.Brokers) != n {
		err = fmt.Errorf("%w: %d servers of %d are there", errNotYet, len(m.Brokers), n)
	}
	return err
}

func (k *kafkaClient) create(ctx context.Context, topic string, shards int) error {
	return k.createWith(ctx, topic, shards, servers)
}

func (k *kafkaClient) createWith(ctx context.Context, topic string, shards, replicas int) error {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = topic, int32(shards), int16(replicas)
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics, req.TimeoutMillis = append(req.Topics, t), 60_000
	resp, err := req.RequestWith(ctx, k.one)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != nil {
		return fmt.Errorf("topic %s: %w", topic, err)
	}
	return until(ctx, time.Minute, func(ctx context.Context) error { return k.led(ctx, topic, shards) })
}

// led returns nil once each partition has a leader.
func (k *kafkaClient) led(ctx context.Context, topic string, shards int) error {
	t, err := k.describe(ctx, topic)
	if err != nil {
		return err
	}
	n := 0
	for _, p := range t.Partitions {
		if p.Leader >= 0 && p.ErrorCode == 0 {
			n++
		}
	}
	if n < shards {
		return fmt.Errorf("%w: %d partitions of %d have a leader", errNotYet, n, shards)
	}
	return nil
}

func (k *kafkaClient) describe(ctx context.Context, topic string) (*kmsg.MetadataResponseTopic, error) {
	t := kmsg.NewMetadataRequestTopic()
	t.Topic = kmsg.StringPtr(topic)
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, k.one)
	if err != nil {
		return nil, err
	}
	return &resp.Topics[0], kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

// leader returns the position of the server that leads a topic of one partition. The servers have IDs from 1.
func (k *kafkaClient) leader(ctx context.Context, topic string) (int, error) {
	t, err := k.describe(ctx, topic)
	if err != nil {
		return 0, err
	}
	if len(t.Partitions) != 1 || t.Partitions[0].Leader < 1 {
		return 0, fmt.Errorf("%w: topic %s has no leader", errNotYet, topic)
	}
	return int(t.Partitions[0].Leader) - 1, nil
}

func (k *kafkaClient) idleShards(ctx context.Context, n int) error { return k.create(ctx, "idle", n) }

func (k *kafkaClient) producer(_ context.Context, topic string, _ int) (producer, error) {
	c, err := k.client(kgo.DefaultProduceTopic(topic))
	return &kafkaProducer{c: c}, err
}

// scatterer has no linger, unlike franz-go's default: each record goes at once.
func (k *kafkaClient) scatterer(_ context.Context, topic string, _ int) (scatterer, error) {
	c, err := k.client(kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0))
	return &kafkaProducer{c: c}, err
}

// kafkaProducer keeps the first error of all records.
type kafkaProducer struct {
	c      *kgo.Client
	failed atomic.Pointer[error]
}

func (p *kafkaProducer) send(ctx context.Context, value []byte) error {
	if err := p.failed.Load(); err != nil {
		return *err
	}
	p.c.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
		if err != nil {
			p.failed.CompareAndSwap(nil, &err)
		}
	})
	return nil
}

func (p *kafkaProducer) sendTo(ctx context.Context, shard int, value []byte, done func(error)) {
	p.c.Produce(ctx, &kgo.Record{Partition: int32(shard), Value: value}, func(_ *kgo.Record, err error) { done(err) })
}

func (p *kafkaProducer) finish(ctx context.Context) error {
	err := p.c.Flush(ctx)
	p.c.Close()
	if failed := p.failed.Load(); failed != nil {
		err = errors.Join(err, *failed)
	}
	return err
}

func (k *kafkaClient) publish(ctx context.Context, topic string, value []byte) error {
	return k.one.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: value}).FirstErr()
}

func (k *kafkaClient) consume(ctx context.Context, topic string, _ int, ready func(), each func([]byte) bool) error {
	c, err := k.client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return err
	}
	defer c.Close()
	ready()
	for {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for it := fetches.RecordIter(); !it.Done(); {
			if !each(it.Next().Value) {
				return nil
			}
		}
	}
}
