package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/chaos/aggregates"
	"github.com/flotilla-log/flotilla/scripts/measure"
)

func init() { register("keys", competeForKeys) }

// competeForKeys runs conditional appends and reads by key, and checks that they are linearizable.
func competeForKeys(ctx context.Context, w *workload) error {
	const partitions = 2
	work := &aggregates.Work{Topic: "aggregates"}
	settings := map[string]string{"key.index": "true", "segment.bytes": "262144", "retention.ms": "-1"}
	if err := w.createTopic(ctx, work.Topic, partitions, settings); err != nil {
		return err
	}
	c, err := w.dialGo(appUser, w.procs.Addrs()...)
	if err != nil {
		return err
	}
	keys, appended := c.Keys(work.Topic), w.counter("appended")
	for i := range uint64(3) {
		rng := rand.New(rand.NewPCG(w.seed, i))
		w.send(200*time.Millisecond, func(int) error {
			err := work.Command(w.ctx, keys, rng, func() { _ = measure.Pause(w.ctx, 100*time.Millisecond) })
			if err == nil {
				appended.Add(1)
			} else if errors.Is(err, client.CodeKeyConflict) {
				return work.Replay(w.ctx, keys, rng)
			}
			return err
		})
	}
	w.verify = func(ctx context.Context) error {
		defer func() { _ = c.Close() }()
		var log []*client.Record
		for p := range int32(partitions) {
			err := eventually(ctx, func(ctx context.Context) error {
				records, err := w.readKafka(ctx, work.Topic, p)
				for i := 0; err == nil && i < len(records); i++ {
					log = append(log, &client.Record{Offset: records[i].Offset, Key: records[i].Key, Value: records[i].Value})
				}
				return err
			})
			if err != nil {
				return err
			}
		}
		_, err := work.Check(ctx, keys, log)
		return err
	}
	return nil
}
