package main

import (
	"context"
	"net"
	"time"

	"github.com/flotilla-log/flotilla/scripts/internal/pulsarwire"
)

func init() { register("pulsar-scheduled", pulsarScheduled) }

const remindersTopic = "persistent://public/default/reminders"

// pulsarScheduled sends messages that are due in two seconds among many that are due next week, so that the
// subscription keeps evicting both to pages. The first kind must all arrive, none early, and the second kind must not.
func pulsarScheduled(ctx context.Context, w *workload) error {
	if err := w.createTopic(ctx, "reminders", 1, nil); err != nil {
		return err
	}
	const delay, distant = 2 * time.Second, 200
	l, c := w.ledger(), &pulsarwire.Conn{Err: net.ErrClosed}
	schedule := func(body string, delay time.Duration) {
		now := time.Now()
		metadata := pulsarwire.Fields{1: "soak", 2: 0, 3: int(now.UnixMilli()), 19: int(now.Add(delay).UnixMilli())}
		c.Send(pulsarwire.Send, pulsarwire.Fields{1: 0, 2: 0}, sized(metadata.Encode())+body)
	}
	w.send(250*time.Millisecond, func(int) error {
		if c.Err != nil {
			c.Close()
			c = w.dialPulsarLeader(remindersTopic)
			c.Send(pulsarwire.Producer, pulsarwire.Fields{1: remindersTopic, 2: 0, 3: 0}, "")
			c.Await(pulsarwire.ProducerSuccess)
		}
		body, acknowledged := l.next("", delay)
		for range distant {
			schedule("next week", 7*24*time.Hour)
		}
		schedule(body, delay)
		for range distant + 1 {
			c.Await(pulsarwire.Receipt)
		}
		if c.Err == nil {
			acknowledged()
		}
		return c.Err
	})
	r := l.reader("subscription")
	w.loop(200*time.Millisecond, func(int) error { return consumePulsar(w, r, remindersTopic, pulsarShared) })
	return nil
}
