package main

// Two subscriptions with a selector or a filter have two messages, with many for others between them. One resumes at
// once, and the other after a restart of the broker.

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
)

const (
	unwantedMessages = 1_000_000
	wantedMessages   = 2
	// absence is how long the subscribers stay away after the last message.
	absence = 3 * time.Second
	// The names of the two subscriptions.
	early, late = "early", "late"
)

func (t *trial) selector(ctx context.Context) error {
	const subscribe = "SUBSCRIBE\nid:s\ndestination:/topic/fleet\nactivemq.subscriptionName:s\n" +
		"selector:device = '%s'\n\n"
	for name, device := range map[string]string{early: "wanted", late: "wanted", "other": "other"} {
		c, err := t.dialSTOMP(ctx, name)
		if err != nil {
			return err
		}
		if err := c.Request(fmt.Sprintf(subscribe, device)); err != nil {
			return err
		}
		if err := c.Request("DISCONNECT\n\n"); err != nil {
			return err
		}
	}
	publisher, err := t.dialSTOMP(ctx, "publisher")
	if err != nil {
		return err
	}
	send := func(device string, count int) error {
		const frame = "SEND\ndestination:/topic/fleet\npersistent:true\ndevice:%s\n\n%*s"
		return publisher.Request(slices.Repeat([]string{fmt.Sprintf(frame, device, reportBytes, "")}, count)...)
	}
	return t.noteResume(ctx, send, func(name string) error {
		c, err := t.dialSTOMP(ctx, name)
		if err == nil {
			err = c.Request(fmt.Sprintf(subscribe, "wanted"))
		}
		for i := 0; i < wantedMessages && err == nil; i++ {
			_, err = c.Receive()
		}
		return err
	})
}

// filter uses the native API, whose filters are also those of Pub/Sub.
func (t *trial) filter(ctx context.Context) error {
	const topic = "fleet"
	if err := t.create(ctx, topic, 1, map[string]string{"queue": "true"}); err != nil {
		return err
	}
	settings := map[string]string{"queue.filter": `attributes.device = "wanted"`}
	for _, name := range []string{early, late} {
		if _, err := t.client.Subscription(topic, name).Subscribe(ctx, settings); err != nil {
			return err
		}
	}
	send := func(device string, count int) error {
		records := make([]*client.Record, count)
		for i := range records {
			records[i] = &client.Record{Value: make([]byte, reportBytes),
				Headers: []client.Header{{Key: "device", Value: []byte(device)}}}
		}
		return t.client.Queue(topic).Send(ctx, records...)
	}
	return t.noteResume(ctx, send, func(name string) error {
		for received := 0; received < wantedMessages; {
			messages, err := t.client.Subscription(topic, name).Receive(ctx, wantedMessages, time.Minute)
			if err != nil {
				return err
			}
			received += len(messages)
		}
		return nil
	})
}

func (t *trial) noteResume(
	ctx context.Context, send func(device string, count int) error, resume func(subscription string) error,
) error {
	unwanted := t.scaled(unwantedMessages)
	t.note("Messages for others", float64(unwanted))
	err := send("wanted", 1)
	for left := unwanted; left > 0 && err == nil; left -= reportWindow {
		err = send("other", min(left, reportWindow))
	}
	if err != nil {
		return err
	}
	if err := send("wanted", 1); err != nil {
		return err
	}
	if err := measure.Pause(ctx, absence); err != nil {
		return err
	}
	resumed, err := t.costOf(func() error { return resume(early) })
	if err != nil {
		return err
	}
	t.note("Both messages, ms", resumed.took.Seconds()*1000)
	t.note("Read for them, MiB", resumed.read/mib)
	if err := t.cluster.Stop(0, time.Minute); err != nil {
		return err
	}
	if err := t.start(ctx); err != nil {
		return err
	}
	resumed, err = t.costOf(func() error { return resume(late) })
	if err != nil {
		return err
	}
	used, err := t.used()
	t.note("Both messages after a restart, ms", resumed.took.Seconds()*1000)
	t.note("Read since the restart, MiB", used.read/mib)
	return err
}
