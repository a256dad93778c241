package main

// These rows use STOMP, which shares its queues, selectors and subscriptions with OpenWire and AMQP 1.0.

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
)

const (
	selectedMessages, messageGroups, selectorKinds = 1_000_000, 20_000, 10
	durableSubscribers, publications               = 1100, 20
	jmsBytes                                       = 200
	selectedQueue                                  = "jobs"
)

func (t *trial) dialAnySTOMP(ctx context.Context, clientID string) (*stomp.Conn, error) {
	return t.dialSTOMPAt(ctx, rand.IntN(len(t.addrs("stomp"))), clientID)
}

// receiveSTOMP passes each message's number on, and acknowledges so many at a time.
func receiveSTOMP(c *stomp.Conn, ackEvery int, got func(number int)) error {
	for count := 1; ; count++ {
		m, err := c.Receive()
		if err != nil {
			return err
		}
		number, err := numberOf(m.Body)
		if err != nil {
			return err
		}
		got(number)
		if count%ackEvery == 0 {
			if err := c.Request("ACK\nid:" + m.Header("ack") + "\n\n"); err != nil {
				return err
			}
		}
	}
}

// selectors lets one consumer for each selector work off a queue with many message groups.
func (t *trial) selectors(ctx context.Context) error {
	y, groups := newTally(t.scaled(selectedMessages)), t.scaled(messageGroups)
	publisher, err := t.dialSTOMP(ctx, "publisher")
	if err != nil {
		return err
	}
	err = t.timed("Sending", func() (err error) {
		const frame = "SEND\ndestination:/queue/%s\npersistent:true\nkind:k%d\nJMSXGroupID:g%d\n\n%s"
		for first := 0; first < len(y.arrived) && err == nil; first += reportWindow {
			var frames []string
			for i := first; i < min(first+reportWindow, len(y.arrived)); i++ {
				frames = append(frames, fmt.Sprintf(frame, selectedQueue, i%groups%selectorKinds, i%groups,
					numbered(i, jmsBytes)))
			}
			err = publisher.Request(frames...)
		}
		return err
	})
	if err != nil {
		return err
	}
	for kind := range selectorKinds {
		y.keep(ctx, func(ctx context.Context) error {
			c, err := t.dialAnySTOMP(ctx, fmt.Sprint("worker-", rand.Int()))
			if err != nil {
				return err
			}
			const subscribe = "SUBSCRIBE\nid:s\nack:client\ndestination:/queue/%s\nselector:kind = 'k%d'\n\n"
			if err := c.Request(fmt.Sprintf(subscribe, selectedQueue, kind)); err != nil {
				return err
			}
			return receiveSTOMP(c, 250, func(number int) { y.addSelected(number, groups, kind) })
		})
	}
	return t.deliverThroughKill(ctx, y, selectedQueue)
}

// addSelected counts a message that the consumer of one kind has received.
func (y *tally) addSelected(number, groups, kind int) {
	if number%groups%selectorKinds != kind {
		y.violate(fmt.Errorf("message %d does not match the selector of its consumer", number))
	}
	y.add(number, number%groups)
}

// durables publishes to a topic, every other time in a transaction, while its durable subscribers are away.
func (t *trial) durables(ctx context.Context) error {
	subscribers := t.scaled(durableSubscribers)
	y := newTally(subscribers * publications)
	subscribe := func(ctx context.Context, subscriber int) (*stomp.Conn, error) {
		c, err := t.dialAnySTOMP(ctx, fmt.Sprint("subscriber-", subscriber))
		if err != nil {
			return nil, err
		}
		return c, c.Request("SUBSCRIBE\nid:s\nack:client\ndestination:/topic/news\nactivemq.subscriptionName:s\n\n")
	}
	err := t.timed("Subscribing", func() error {
		return each(subscribers, 16, func(i int) error {
			c, err := subscribe(ctx, i)
			if err != nil {
				return err
			}
			return c.Request("DISCONNECT\n\n")
		})
	})
	if err != nil {
		return err
	}
	if err := t.publishNews(ctx); err != nil {
		return err
	}
	topics, err := t.admin.ListTopics(ctx, false)
	if err != nil {
		return err
	}
	for i := range subscribers {
		y.keep(ctx, func(ctx context.Context) error {
			c, err := subscribe(ctx, i)
			if err != nil {
				return err
			}
			return receiveSTOMP(c, 5, func(number int) { y.add(number*subscribers+i, i) })
		})
	}
	return t.deliverThroughKill(ctx, y, topics[0].Topic)
}

func (t *trial) publishNews(ctx context.Context) error {
	publisher, err := t.dialSTOMP(ctx, "publisher")
	if err != nil {
		return err
	}
	var plain, transacted []float64
	for i := range publications {
		const send = "SEND\ndestination:/topic/news\npersistent:true\n%s\n%s"
		frames, times := []string{fmt.Sprintf(send, "", numbered(i, jmsBytes))}, &plain
		if i%2 == 1 {
			times = &transacted
			frames = []string{"BEGIN\ntransaction:t\n\n", fmt.Sprintf(send, "transaction:t\n", numbered(i, jmsBytes)),
				"COMMIT\ntransaction:t\n\n"}
		}
		sent, err := t.costOf(func() error { return publisher.Request(frames...) })
		if err != nil {
			return err
		}
		*times = append(*times, sent.took.Seconds())
	}
	t.note("Slowest send, s", slices.Max(plain))
	t.note("Slowest transacted send, s", slices.Max(transacted))
	return nil
}
