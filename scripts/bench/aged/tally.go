package main

// The rows for protocols and operations number their messages, and kill a broker while these are delivered.

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

const (
	// downtime is how long a killed broker stays away.
	downtime = 5 * time.Second
	// stalledAfter ends a row in which no new message arrives.
	stalledAfter = 3 * time.Minute
	// noKey is the key of a message that has no place in an order.
	noKey = -1
)

// numbered returns the body of a message.
func numbered(number, bytes int) string { return fmt.Sprintf("%-*d", bytes, number) }

func numberOf(body string) (int, error) { return strconv.Atoi(strings.TrimSpace(body)) }

// tally checks that every message arrives, and that those of a key first arrive in order.
type tally struct {
	mu                   sync.Mutex
	arrived              []bool
	distinct, duplicates int
	latest               map[int]int // by key
	last                 time.Time   // of a first arrival
	longestGap           time.Duration
	violation            error
	retried              error // the last error of a client
}

func newTally(messages int) *tally {
	return &tally{arrived: make([]bool, messages), latest: map[int]int{}}
}

func (y *tally) add(number, key int) {
	y.mu.Lock()
	defer y.mu.Unlock()
	switch latest, keyed := y.latest[key]; {
	case number < 0 || number >= len(y.arrived):
		y.violation = fmt.Errorf("message %d was never sent", number)
		return
	case y.arrived[number]:
		y.duplicates++
		return
	case keyed && latest > number:
		y.violation = fmt.Errorf("message %d arrived after message %d of its key", number, latest)
	}
	if key != noKey {
		y.latest[key] = number
	}
	if y.distinct > 0 {
		y.longestGap = max(y.longestGap, time.Since(y.last))
	}
	y.arrived[number], y.last = true, time.Now()
	y.distinct++
}

func (y *tally) violate(err error) {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.violation = err
}

// keep starts a client, and starts it again after each error until ctx ends.
func (y *tally) keep(ctx context.Context, client func(ctx context.Context) error) {
	go until(ctx, func() error {
		attempt, disconnect := context.WithCancel(ctx)
		defer disconnect()
		err := client(attempt)
		y.mu.Lock()
		defer y.mu.Unlock()
		y.retried = err
		return err
	})
}

func (y *tally) progress() (distinct int, violation, retried error) {
	y.mu.Lock()
	defer y.mu.Unlock()
	return y.distinct, y.violation, y.retried
}

// await waits until so many messages have arrived.
func (y *tally) await(ctx context.Context, count int) error {
	for before, since := -1, time.Now(); ; {
		distinct, violation, retried := y.progress()
		if violation != nil || distinct >= count {
			return violation
		}
		if distinct > before {
			before, since = distinct, time.Now()
		}
		ended := measure.Pause(ctx, 10*time.Millisecond)
		if ended != nil || time.Since(since) > stalledAfter {
			return errors.Join(fmt.Errorf("%d of %d messages have arrived", distinct, count), ended, retried)
		}
	}
}

// killLeader kills the broker that leads the first partition of a topic, and starts it again.
func (t *trial) killLeader(ctx context.Context, topic string) error {
	broker := -1
	err := until(ctx, func() error {
		d, err := t.admin.DescribeTopic(ctx, topic)
		if err == nil && d.Partitions[0].Leader <= 0 {
			err = fmt.Errorf("%s has no leader", topic)
		}
		if err == nil {
			broker = int(d.Partitions[0].Leader) - 1
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := t.notePeaks("before the kill"); err != nil {
		return err
	}
	t.cluster.Kill(broker)
	if err := measure.Pause(ctx, downtime); err != nil {
		return err
	}
	return t.timed("Start after SIGKILL", func() error { return t.startBroker(ctx, broker) })
}

// deliverThroughKill kills a topic's leader when a third of the messages has arrived, and waits for the others.
func (t *trial) deliverThroughKill(ctx context.Context, y *tally, topic string) error {
	began := time.Now()
	if err := y.await(ctx, len(y.arrived)/3); err != nil {
		return err
	}
	if err := t.killLeader(ctx, topic); err != nil {
		return err
	}
	if err := t.noteDelivered(ctx, y); err != nil {
		return err
	}
	t.note("Delivery of all, s", y.last.Sub(began).Seconds())
	t.note("Longest time without a new message, s", y.longestGap.Seconds())
	return nil
}

// noteDelivered waits for all messages.
func (t *trial) noteDelivered(ctx context.Context, y *tally) error {
	if err := y.await(ctx, len(y.arrived)); err != nil {
		return err
	}
	y.mu.Lock()
	defer y.mu.Unlock()
	t.note("Messages, all delivered", float64(y.distinct))
	t.note("Duplicates", float64(y.duplicates))
	return t.notePeaks("after the kill")
}

// inTwoRounds calls send for the two halves of the messages, and kills a topic's leader while the second is sent. send
// is called again after an error.
func (t *trial) inTwoRounds(ctx context.Context, y *tally, topic string, send func(number int) error) error {
	half := len(y.arrived) / 2
	round := func(first int) error {
		return each(half, 32, func(i int) error { return until(ctx, func() error { return send(first + i) }) })
	}
	err := t.timed("First round", func() error { return errors.Join(round(0), y.await(ctx, half)) })
	if err != nil {
		return err
	}
	began, sent := time.Now(), make(chan error, 1)
	go func() { sent <- round(half) }()
	if err := t.killLeader(ctx, topic); err != nil {
		return err
	}
	if err := errors.Join(<-sent, t.noteDelivered(ctx, y)); err != nil {
		return err
	}
	t.note("Second round with the kill, s", y.last.Sub(began).Seconds())
	return nil
}
