package main

import (
	"context"
	"errors"
	"time"

	"github.com/flotilla-log/flotilla/scripts/chaos/unsettled"
)

func init() { register("unsettled", leaveUnsettled) }

// leaveUnsettled leaves some messages of a queue unsettled. They must stay, while the settled ones behind them go.
func leaveUnsettled(ctx context.Context, w *workload) error {
	if err := w.createTopic(ctx, unsettled.Topic, 1, unsettled.Settings()); err != nil {
		return err
	}
	c, err := w.dialGo(appUser, w.procs.Addrs()...)
	if err != nil {
		return err
	}
	w.cleanup(func() { _ = c.Close() })
	work, passed := &unsettled.Work{Queue: c.Queue(unsettled.Topic)}, w.counter("passed")
	w.send(200*time.Millisecond, func(int) error {
		err := work.Pass(w.ctx)
		if err == nil {
			passed.Add(1)
		}
		return err
	})
	w.atEnd(func(ctx context.Context) error {
		records, err := w.readKafka(ctx, unsettled.Topic, 0)
		if err != nil {
			return err
		}
		values := map[int64]string{}
		for _, r := range records {
			values[r.Offset] = string(r.Value)
		}
		removed, err := work.Check(values)
		if err != nil {
			w.violation("%v", err)
		} else if removed == 0 {
			return errors.New("no settled record was removed behind an unsettled one")
		}
		return nil
	})
	w.atEnd(work.Drain)
	return nil
}
