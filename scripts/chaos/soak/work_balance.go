package main

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func init() { register("balance", balance) }

// balance makes balancing by load act within seconds, so that it moves the partitions of all workloads between the
// faults. Its own traffic goes to the partitions that one broker led at first.
func balance(ctx context.Context, w *workload) error {
	const topic = "skewed"
	if err := w.createTopic(ctx, topic, 9, nil); err != nil {
		return err
	}
	described, err := w.admin.DescribeTopic(ctx, topic)
	if err != nil {
		return err
	}
	var hot []int32
	for _, p := range described.Partitions {
		if p.Replicas[0] == described.Partitions[0].Replicas[0] {
			hot = append(hot, p.Partition)
		}
	}
	k, err := w.kafka(kgo.MaxBufferedRecords(200), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ConsumeTopics(topic))
	if err != nil {
		return err
	}
	l := w.ledger()
	w.atEnd(k.Flush)
	padding := []kgo.RecordHeader{{Key: "padding", Value: make([]byte, 4096)}}
	w.send(100*time.Millisecond, func(n int) error {
		partition := hot[n%len(hot)]
		body, acknowledged := l.next(fmt.Sprint("key-", partition), 0)
		record := &kgo.Record{Topic: topic, Partition: partition, Value: []byte(body), Headers: padding}
		k.Produce(w.ctx, record, func(_ *kgo.Record, err error) {
			if w.note(err); err == nil {
				acknowledged()
			}
		})
		return nil
	})
	reader := l.reader("franz-go", inOrder, storedOnce)
	w.loop(100*time.Millisecond, func(int) error {
		for _, r := range w.poll(w.ctx, k) {
			reader.received(string(r.Value), recordID(r), time.Now())
		}
		return nil
	})
	w.atEnd(func(ctx context.Context) error { // the final checks need replicas that stay
		return w.admin.AlterBrokerSettings(ctx, -1, map[string]string{"load.balance.enable": "false"}, nil)
	})
	return eventually(ctx, func(ctx context.Context) error {
		return w.admin.AlterBrokerSettings(ctx, -1,
			map[string]string{"load.balance.window.ms": "20000", "load.balance.min.bytes.per.second": "1000"}, nil)
	})
}
