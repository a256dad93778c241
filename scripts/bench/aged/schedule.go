package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/client"
)

const (
	scheduleQueue                     = "schedule"
	scheduledMessages, scheduledBytes = 1_000_000, 100
	scheduleWorkers                   = 100
	// dueInterval is the time between two due messages.
	dueInterval = time.Millisecond
	// scheduleLead is how long before they are due a few messages are sent, and how long after a start of all brokers
	// the measurement begins.
	scheduleLead = 5 * time.Second
)

// dueInPeriod is the number of messages in one measurement.
func (t *trial) dueInPeriod() int { return int(cmp.Or(t.period, 20*time.Second) / dueInterval) }

// schedule records how late workers get due messages: of a few scheduled ones, of very many, and of the rest of those
// after SIGKILL of all brokers.
func (t *trial) schedule(ctx context.Context) error {
	if err := t.create(ctx, scheduleQueue, 1, map[string]string{"queue": "true"}); err != nil {
		return err
	}
	step := func(name string, count int, lead time.Duration) error {
		first := time.Now().Truncate(time.Millisecond).Add(lead)
		if err := t.sendScheduled(ctx, count, first); err != nil {
			return err
		}
		return t.noteLateness(ctx, name, first)
	}
	if err := step("A few", t.dueInPeriod(), scheduleLead); err != nil {
		return err
	}
	// At a small size, enough must remain for the restart and the last measurement.
	many := max(t.scaled(scheduledMessages), 2*t.dueInPeriod()+int(time.Minute/dueInterval))
	t.note("Many scheduled messages", float64(many))
	if err := step("Many", many, max(time.Duration(t.scaled(int(time.Minute))), 2*scheduleLead)); err != nil {
		return err
	}
	if err := errors.Join(t.killAll(), t.cluster.StartAll(ctx)); err != nil {
		return err
	}
	return t.noteLateness(ctx, "After SIGKILL", time.Now().Truncate(time.Millisecond).Add(scheduleLead))
}

// sendScheduled sends messages in scattered order. The value of each is its due time in Unix milliseconds.
func (t *trial) sendScheduled(ctx context.Context, count int, first time.Time) error {
	const stride = 6_700_417 // a prime number, whose multiples modulo count are all numbers below count
	err := t.sendRecords(ctx, count, func(i int) *client.Record {
		due := first.Add(time.Duration(i*stride%count) * dueInterval)
		return &client.Record{Topic: scheduleQueue, Value: []byte(numbered(int(due.UnixMilli()), scheduledBytes)),
			Headers: []client.Header{client.Due(due)}}
	}, nil)
	if late := time.Since(first); err == nil && late > 0 {
		err = fmt.Errorf("the last of %d messages was sent %s after the first one was due", count, late)
	}
	return err
}

// noteLateness has workers receive messages until they have all that are due in one period, which begins at from.
func (t *trial) noteLateness(ctx context.Context, name string, from time.Time) error {
	end := from.Add(time.Duration(t.dueInPeriod()) * dueInterval)
	ctx, cancel := context.WithDeadline(ctx, end.Add(time.Minute))
	defer cancel()
	working, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var mu sync.Mutex
	var lateness []time.Duration
	got := func(due, received time.Time) {
		if due.Before(from) || !due.Before(end) {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		lateness = append(lateness, received.Sub(due))
		if len(lateness) == t.dueInPeriod() {
			stop(nil)
		}
	}
	var workers sync.WaitGroup
	for range scheduleWorkers {
		workers.Go(func() { stop(t.receiveScheduled(working, got)) })
	}
	workers.Wait()
	if len(lateness) < t.dueInPeriod() {
		return fmt.Errorf("%s: %d of %d due messages came: %w", name, len(lateness), t.dueInPeriod(),
			context.Cause(working))
	}
	t.noteTimes(name+", lateness", lateness)
	used, err := t.used()
	t.note(name+", resident memory of all brokers, MiB", used.resident/mib)
	t.note(name+", their CPU since the start, s", used.cpu.Seconds())
	return err
}

// receiveScheduled accepts messages until ctx ends or a call fails.
func (t *trial) receiveScheduled(ctx context.Context, got func(due, received time.Time)) error {
	for {
		messages, err := t.client.Queue(scheduleQueue).Receive(ctx, 10, time.Minute)
		if err != nil {
			return err
		}
		received := time.Now()
		for _, m := range messages {
			due, err := numberOf(string(m.Value))
			if err != nil {
				return err
			}
			got(time.UnixMilli(int64(due)), received)
			if err := m.Accept(ctx); err != nil {
				return err
			}
		}
	}
}
