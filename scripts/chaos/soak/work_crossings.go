package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

func init() { register("crossings", crossings) }

// crossings has a Kafka client write to a plain topic with three partitions. AMQP clients read it through a
// subscription that is a queue, and as a stream.
func crossings(ctx context.Context, w *workload) error {
	const topic, queue = "cargo", "cargo-billing"
	if err := w.createTopic(ctx, topic, 3, nil); err != nil {
		return err
	}
	declarer := &amqpClient{w: w}
	err := eventually(ctx, func(ctx context.Context) error {
		err := declarer.do(ctx, func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-source-topic": topic})
			return err
		})
		w.note(err)
		return err
	})
	if err != nil {
		return err
	}
	l, err := w.produceKeyed(topic, 100*time.Millisecond)
	if err != nil {
		return err
	}
	w.atEnd(empty(w.client.Subscription(topic, queue)))
	billed := l.reader("queue on the topic")
	for range 2 {
		consumeAMQP(w, queue, func(d amqp.Delivery) error {
			billed.received(string(d.Body), "", time.Now())
			return d.Ack(false)
		})
	}
	replayStream(w, topic, l.reader("stream", inOrder, storedOnce))
	return nil
}

// replayStream starts a consumer that reads a stream from its start after each reconnection.
func replayStream(w *workload, topic string, r *reader) {
	c := &amqpClient{w: w}
	w.loop(200*time.Millisecond, func(int) error {
		return c.do(w.ctx, func(ch *amqp.Channel) error {
			deliveries, err := ch.Consume(topic, "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
			if err != nil {
				return err
			}
			for d := range deliveries {
				id := fmt.Sprint(d.Headers["x-stream-partition"], "/", d.Headers["x-stream-offset"])
				r.received(string(d.Body), id, time.Now())
				if err := d.Ack(false); err != nil {
					return err
				}
			}
			return errors.New("the consumer lost its channel")
		})
	})
}
