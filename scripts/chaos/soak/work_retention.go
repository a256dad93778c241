package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
)

func init() { register("retention", retention) }

// retention writes to a topic with a short retention time. The log start offset must advance, must never go back, and
// must not pass a record that has not expired.
func retention(ctx context.Context, w *workload) error {
	const topic, keep = "recent", 8 * time.Second
	err := w.createTopic(ctx, topic, 1,
		map[string]string{"retention.ms": fmt.Sprint(keep.Milliseconds()), "segment.ms": "2000"})
	if err != nil {
		return err
	}
	k, err := w.kafka()
	if err != nil {
		return err
	}
	sent := w.counter("sent")
	var retained []*kgo.Record
	var logStart atomic.Int64
	w.loop(250*time.Millisecond, func(int) error {
		r := &kgo.Record{Topic: topic, Value: make([]byte, 2000)}
		if err := k.ProduceSync(ctx, r).FirstErr(); err != nil {
			return err
		}
		retained = append(retained, r)
		start, err := w.offset(ctx, topic, 0, client.Earliest())
		if err != nil {
			return err
		}
		if before := logStart.Swap(start); start < before {
			w.violation("the log start offset went back from %d to %d", before, start)
		}
		for ; len(retained) > 0 && retained[0].Offset < start; retained = retained[1:] {
			if age := time.Since(retained[0].Timestamp); age < keep {
				w.violation("%s was deleted after %s, want at least %s", recordID(retained[0]), age, keep)
			}
		}
		sent.Add(1)
		return nil
	})
	w.atEnd(func(context.Context) error {
		if logStart.Load() == 0 {
			return errors.New("retention has deleted no record")
		}
		return nil
	})
	return nil
}
