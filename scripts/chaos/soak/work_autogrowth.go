package main

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
)

func init() { register("autogrowth", autoGrowth) }

// autoGrowth keeps a topic above its threshold. Its groups reset to the latest offset and learn of new partitions later
// than the producer, and must still receive every record.
func autoGrowth(ctx context.Context, w *workload) error {
	const topic, most = "elastic", 6
	err := w.createTopic(ctx, topic, 1, map[string]string{"partitions.auto.max": fmt.Sprint(most),
		"partitions.auto.bytes.per.second": "1024", "partitions.auto.window.ms": "1000"})
	if err != nil {
		return err
	}
	l := w.ledger()
	for i, protocol := range []kgo.Opt{kgo.Balancers(kgo.CooperativeStickyBalancer()), kgo.ServerSideBalancer()} {
		group := []string{"elastic-classic", "elastic-consumer"}[i]
		if err := w.admin.CommitOffsets(ctx, group, map[client.TopicPartition]client.Commit{{Topic: topic}: {}}); err != nil {
			return err
		}
		r, commits := l.reader(group, storedOnce), w.counter(group+" commits")
		w.loop(retryPause, func(int) error {
			ctx, cancel := context.WithTimeout(ctx, 25*time.Second)
			defer cancel()
			return groupMember(ctx, r, commits, protocol, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic),
				kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
		})
	}
	k, err := w.kafka(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.MetadataMinAge(time.Second),
		kgo.MetadataMaxAge(2*time.Second), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	padding := []kgo.RecordHeader{{Key: "padding", Value: make([]byte, 2048)}}
	w.send(100*time.Millisecond, func(int) error {
		body, acknowledged := l.next("", 0)
		err := k.ProduceSync(w.ctx, &kgo.Record{Topic: topic, Value: []byte(body), Headers: padding}).FirstErr()
		if err == nil {
			acknowledged()
		}
		return err
	})
	began := time.Now()
	w.atEnd(func(ctx context.Context) error {
		t, err := w.admin.DescribeTopic(ctx, topic)
		// Each restart of the controller begins a new window, so a short run may see no step.
		if n := len(t.Partitions); err == nil && (n > most || n == 1 && time.Since(began) > 10*time.Minute) {
			return fmt.Errorf("the busy topic has %d partitions, want 2 to %d", n, most)
		}
		return err
	})
	return nil
}
