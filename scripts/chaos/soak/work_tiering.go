package main

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() { register("tiering", tiering) }

// tiering writes to a topic that keeps only its active segment on disk, and replays it from offset 0 again and again.
// No replay may skip a record, and the local start must advance.
func tiering(ctx context.Context, w *workload) error {
	const topic = "tiered"
	err := w.createTopic(ctx, topic, 1,
		map[string]string{"remote.storage.enable": "true", "local.retention.bytes": "0", "segment.ms": "1000"})
	if err != nil {
		return err
	}
	l, err := w.produceKeyed(topic, 100*time.Millisecond)
	if err != nil {
		return err
	}
	reader, seen := l.reader("replay", inOrder, storedOnce), []string{}
	began := time.Now()
	w.loop(2*time.Second, func(int) error {
		// A replay takes one fetch per segment, and the run adds a segment each second.
		ctx, cancel := context.WithTimeout(w.ctx, attemptTimeout+time.Since(began)/20)
		defer cancel()
		records, err := w.readKafka(ctx, topic, 0)
		for i, r := range records {
			if i == len(seen) {
				seen = append(seen, string(r.Value))
				reader.received(seen[i], recordID(r), time.Now())
			}
			if r.Offset != int64(i) || string(r.Value) != seen[i] {
				w.violation("record %d of a replay is %q at %s, want %q", i, r.Value, recordID(r), seen[i])
				break
			}
		}
		return err
	})
	k, err := w.kafka()
	if err != nil {
		return err
	}
	w.atEnd(func(ctx context.Context) error {
		const earliestLocal = -4
		req := kmsg.NewPtrListOffsetsRequest()
		req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic,
			Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: earliestLocal}}}}
		resp, err := req.RequestWith(ctx, k)
		if err == nil && resp.Topics[0].Partitions[0].Offset <= 0 {
			return errors.New("no segment was evicted")
		}
		return err
	})
	return nil
}
