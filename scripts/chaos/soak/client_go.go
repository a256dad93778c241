package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/chaos/checker"
	"github.com/flotilla-log/flotilla/scripts/chaos/history"
	"github.com/flotilla-log/flotilla/scripts/measure"
)

// dialGo returns a Flotilla client that logs in with a password. The caller closes it.
func (c *cluster) dialGo(user string, addrs ...string) (*client.Client, error) {
	if c.unsecured() {
		return client.New(addrs)
	}
	return client.New(addrs, client.WithTLS(c.serverTLS), client.WithUser(user, c.password))
}

// recorded adapts a workload to the workloads of the chaos test, which record a history for package checker.
type recorded struct {
	*workload
	rec  *history.Recorder
	sent *counter
}

func (w *workload) recorded() recorded { return recorded{w, history.NewRecorder(), w.counter("sent")} }

func (r recorded) newClient() (*client.Client, error) {
	c, err := r.dialGo(appUser, r.procs.Addrs()...)
	if err == nil {
		r.cleanup(func() { _ = c.Close() })
	}
	return c, err
}

func (r recorded) noteOf(who string, err error) { r.note(fmt.Errorf("%s: %w", who, err)) }

// rest is the pause between two messages. Its error stops the sender.
func (r recorded) rest() error {
	if r.draining.Load() {
		return errors.New("the last step is over")
	}
	return measure.Pause(r.ctx, 250*time.Millisecond)
}

func (r recorded) produced(op history.Produce, start time.Duration, offset int64, err error) {
	op.Span, op.Offset, op.Outcome = r.rec.Since(start), history.Unassigned, history.Failed
	if r.note(err); err == nil {
		op.Offset, op.Outcome = offset, history.OK
		r.sent.Add(1)
	} else if errors.Is(err, client.ErrOutcomeUnknown) {
		op.Outcome = history.Unknown
	}
	r.rec.Produce(op)
}

// watch declares that a value, which is polled, must grow after every step.
func (r recorded) watch(name string, value func(context.Context) (int64, error)) {
	progress := r.counter(name)
	var highest int64
	r.loop(500*time.Millisecond, func(int) error {
		v, err := value(r.ctx)
		if err == nil && v > highest {
			highest = v
			progress.Add(1)
		}
		return err
	})
}

func (r recorded) readFinal(ctx context.Context, p history.Partition) (history.Final, error) {
	final := history.Final{Partition: p}
	err := eventually(ctx, func(ctx context.Context) error {
		records, err := r.readKafka(ctx, p.Topic, p.ID)
		for _, rec := range records {
			final.Records = append(final.Records, history.Read{Offset: rec.Offset, Value: string(rec.Value)})
		}
		return err
	})
	return final, err
}

func (r recorded) check(opts checker.Options) error {
	if result := checker.Check(r.rec.History(), opts); !result.Good() {
		return fmt.Errorf("%s: %s%v", result.Verdict(), result.Invalid, result.Anomalies)
	}
	return nil
}

// empty returns a condition: a queue or subscription has no unsettled messages.
func empty(q *client.Queue) func(context.Context) error {
	return func(ctx context.Context) error {
		counts, err := q.Count(ctx)
		if err == nil && counts != (client.QueueCounts{}) {
			err = fmt.Errorf("unsettled messages remain: %+v", counts)
		}
		return err
	}
}
