package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

func init() { register("growth", growth) }

const growingTopic, growingKeys, growingPartitionsMax = "growing", 30, 16

// growing is a topic that gains a partition in each cold start.
type growing struct {
	*workload
	// A producer may see any partition count from least to most. They differ while a change reaches the brokers.
	least, most atomic.Int32
}

// growth keeps starting keyed producers, also while brokers start. Each must learn the current partition count, or a
// key ends up in two partitions.
func growth(ctx context.Context, w *workload) error {
	if err := w.createTopic(ctx, growingTopic, 1, map[string]string{"retention.ms": "60000"}); err != nil {
		return err
	}
	g := &growing{workload: w}
	g.least.Store(1)
	g.most.Store(1)
	kafkaProducers, goProducers := w.counter("Kafka producers"), w.counter("Go producers")
	w.send(time.Second, func(int) error { return g.produceKafka(kafkaProducers, w.procs.KafkaAddrs()...) })
	w.send(time.Second, func(int) error { return g.produceGo(goProducers, w.procs.Addrs()...) })
	w.coldStart.afterSnapshot = g.grow
	w.coldStart.whileAlone = func(broker int) {
		g.least.Store(g.most.Load())
		w.wg.Go(func() { w.note(g.produceKafka(kafkaProducers, w.procs.KafkaAddrs()[broker])) })
		w.wg.Go(func() { w.note(g.produceGo(goProducers, w.procs.Addrs()[broker])) })
	}
	return nil
}

func (g *growing) grow(ctx context.Context) error {
	total := min(g.least.Load()+1, growingPartitionsMax)
	g.most.Store(total)
	topic, err := g.admin.DescribeTopic(ctx, growingTopic)
	if err == nil && len(topic.Partitions) < int(total) {
		_, err = g.admin.CreatePartitions(ctx, growingTopic, total)
	}
	return err
}

func (g *growing) produceKafka(done *counter, addrs ...string) error {
	least := g.least.Load()
	k, err := g.dialKafka(appUser, kgo.SeedBrokers(addrs...))
	if err != nil {
		return err
	}
	defer k.Close()
	var records []*kgo.Record
	for key := range growingKeys {
		records = append(records, &kgo.Record{Topic: growingTopic, Key: fmt.Append(nil, key)})
	}
	if err := k.ProduceSync(g.ctx, records...).FirstErr(); err != nil {
		return err
	}
	for _, r := range records {
		g.checkPartition(r.Key, r.Partition, least)
	}
	done.Add(1)
	return nil
}

func (g *growing) produceGo(done *counter, addrs ...string) error {
	least := g.least.Load()
	c, err := g.dialGo(appUser, addrs...)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	p, err := c.NewProducer()
	if err != nil {
		return err
	}
	defer func() { _ = p.Close(g.ctx) }()
	var records []*client.Record
	for key := range growingKeys {
		records = append(records, &client.Record{Topic: growingTopic, Key: fmt.Append(nil, key)})
	}
	if err := p.Produce(g.ctx, records...); err != nil {
		return err
	}
	for _, r := range records {
		g.checkPartition(r.Key, r.Partition, least)
	}
	done.Add(1)
	return nil
}

// checkPartition checks a record whose producer started when the topic had at least the given partition count.
func (g *growing) checkPartition(key []byte, partition, least int32) {
	for count := least; count <= g.most.Load(); count++ {
		if record.PartitionForKey(key, count) == partition {
			return
		}
	}
	g.violation("a new producer wrote key %q to partition %d, want partition %d of %d", key, partition,
		record.PartitionForKey(key, least), least)
}
