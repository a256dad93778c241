package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// growth is the factor by which the stored data grows.
const growth = 10

func (c *config) storedName(times int) string {
	return fmt.Sprintf("%d MiB stored", times*c.stored>>20)
}

func growthTrial() trial {
	return trial{name: "growth", measure: byGoClient((*run).grow), extra: time.Minute}
}

// grow fills one partition in equal steps, and measures the first and the last.
func (r *run) grow(ctx context.Context) error {
	topic, err := r.readyTopic(ctx, 1)
	if err != nil {
		return err
	}
	r.stored[1] = topic
	var rates []float64
	for times := 1; times <= growth; times++ {
		start := time.Now()
		if err := r.fill(ctx, topic, 1); err != nil {
			return err
		}
		rates = append(rates, float64(r.cfg.stored/kib)/time.Since(start).Seconds())
		if times == 1 || times == growth {
			r.name = r.cfg.storedName(times)
			r.report.add(r.name, produceLabel(kib, 1), "records/s", more, rates[times-1])
			if err := r.atSize(ctx, topic); err != nil {
				return err
			}
		}
	}
	r.report.notes += fmt.Sprintf("\nRecords/s produced in each step: %s\n", series(rates))
	return nil
}

func (r *run) atSize(ctx context.Context, topic string) error {
	err := r.memory("after producing")
	for range r.cfg.reps {
		err = errors.Join(err, r.consume(ctx, 1))
	}
	for i := 0; i < r.cfg.reps && err == nil; i++ {
		err = errors.Join(r.restartAll(ctx, topic, "start of all after SIGKILL, to first acknowledgement"),
			r.memory("after the restart"))
	}
	return err
}

func (r *run) memory(when string) error {
	used, err := usageOf(r.sys.pids())
	if err == nil {
		r.report.add(r.name, "largest server "+when, "MB resident", fewer, used.rss/1e6)
	}
	return err
}
