package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func init() { register("compaction", compaction) }

// table is the state that the records of a compacted topic describe.
type table map[string]string

func (t table) apply(key, value []byte) {
	if value == nil {
		delete(t, string(key))
	} else {
		t[string(key)] = string(value)
	}
}

// compaction writes tiny records, one per batch, to a compacted topic with short segments. Compaction can make such a
// segment larger. The writer regularly reads the topic and compares it with the table that it has written.
func compaction(ctx context.Context, w *workload) error {
	const topic = "table"
	err := w.createTopic(ctx, topic, 1, map[string]string{"cleanup.policy": "compact", "segment.ms": "2000",
		// A reader that takes longer than this may miss a tombstone.
		"delete.retention.ms": fmt.Sprint((attemptTimeout + 10*time.Second).Milliseconds())})
	if err != nil {
		return err
	}
	k, err := w.kafka()
	if err != nil {
		return err
	}
	want, sent, compacted := table{}, w.counter("sent"), false
	write := func(key, value []byte) error {
		want.apply(key, value)
		return w.retry(func(context.Context) error {
			return k.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: key, Value: value}).FirstErr()
		})
	}
	compare := func(ctx context.Context) error {
		// The reader needs a last record that compaction cannot remove.
		if err := write([]byte("end"), []byte{}); err != nil {
			return err
		}
		records, err := w.readKafka(ctx, topic, 0)
		if err != nil {
			return err
		}
		got := table{}
		for i, r := range records {
			got.apply(r.Key, r.Value)
			compacted = compacted || r.Offset > int64(i)
		}
		if !maps.Equal(got, want) {
			w.violation("the topic holds %v, want %v", got, want)
		}
		return nil
	}
	w.send(100*time.Millisecond, func(n int) error {
		key, value := fmt.Append(nil, n%5), fmt.Append(nil, n)
		if n%13 == 0 {
			key = fmt.Append(nil, "r", n%101) // rarely overwritten, so the record must survive many passes
		}
		if n%7 == 0 {
			value = nil
		}
		if err := write(key, value); err != nil {
			return err
		}
		if sent.Add(1)%50 == 0 {
			return attempt(ctx, compare)
		}
		return nil
	})
	w.atEnd(func(ctx context.Context) error {
		if err := compare(ctx); err != nil || compacted {
			return err
		}
		return errors.New("compaction has removed no record")
	})
	return nil
}
