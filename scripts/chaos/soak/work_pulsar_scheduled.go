package main

import (
	"context"
	"net"
	"time"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/pulsar"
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
	l, c := w.ledger(), &pulsar.Conn{Err: net.ErrClosed}
	schedule := func(body string, delay time.Duration) {
		now := time.Now()
		c.Publish(pulsar.Metadata{Producer: "soak", PublishTime: now.UnixMilli(), DeliverAt: now.Add(delay).UnixMilli()},
			body)
	}
	w.send(250*time.Millisecond, func(int) error {
		if c.Err != nil {
			c.Close()
			c = w.dialPulsarLeader(remindersTopic)
			pulsar.Ask[pulsar.ProducerSuccess](c, &pulsar.Producer{Topic: remindersTopic})
		}
		body, acknowledged := l.next("", delay)
		for range distant {
			schedule("next week", 7*24*time.Hour)
		}
		schedule(body, delay)
		for range distant + 1 {
			pulsar.Await[pulsar.SendReceipt](c)
		}
		if c.Err == nil {
			acknowledged()
		}
		return c.Err
	})
	r := l.reader("subscription")
	w.loop(200*time.Millisecond, func(int) error { return consumePulsar(w, r, remindersTopic, pulsar.Shared) })
	return nil
}
