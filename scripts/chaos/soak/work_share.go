package main

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func init() { register("share-group", shareGroup) }

const sharersGroup = "sharers"

// shareGroup has two members of a share group accept records. They release every tenth record, which must come again.
func shareGroup(ctx context.Context, w *workload) error {
	const topic, group = "tasks", sharersGroup
	if err := w.createTopic(ctx, topic, 2, nil); err != nil {
		return err
	}
	l, err := w.produceKeyed(topic, 100*time.Millisecond)
	if err != nil {
		return err
	}
	r := l.reader("accepted", storedOnce)
	w.atEnd(empty(w.client.Subscription(topic, group)))
	for range 2 {
		k, err := w.kafka(kgo.ShareGroup(group), kgo.ConsumeTopics(topic))
		if err != nil {
			return err
		}
		w.loop(200*time.Millisecond, func(int) error {
			for _, rec := range w.poll(ctx, k) {
				if rec.Offset%10 == 0 && rec.DeliveryCount() == 1 {
					rec.Ack(kgo.AckRelease)
					continue
				}
				r.received(string(rec.Value), recordID(rec), time.Now())
				rec.Ack(kgo.AckAccept)
			}
			return attempt(ctx, k.FlushAcks)
		})
	}
	return nil
}
