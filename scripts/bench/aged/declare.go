package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const declaredQueues, timedDeclarations, declarers = 2000, 100, 32

// declare times the first durable AMQP queues of an empty cluster, creates more in parallel, and times the last ones.
func (t *trial) declare(ctx context.Context) error {
	samples := t.scaled(timedDeclarations)
	last := t.scaled(declaredQueues) - samples
	t.note("Queues", float64(last+samples))
	if err := t.noteDeclarations(ctx, "First queues", 0, samples); err != nil {
		return err
	}
	err := each(declarers, declarers, func(declarer int) error {
		ctx, disconnect := context.WithCancel(ctx)
		defer disconnect()
		ch, err := t.channelTo(ctx, declarer)
		for n := samples + declarer; n < last && err == nil; n += declarers {
			err = declareAndBind(ch, fmt.Sprint("queue-", n))
		}
		return err
	})
	if err != nil {
		return err
	}
	return t.profiled(ctx, "last", 3*time.Second, func() error {
		return t.noteDeclarations(ctx, "Last queues", last, samples)
	})
}

func declareAndBind(ch *amqp.Channel, queue string) error {
	if _, err := ch.QueueDeclare(queue, true, false, false, false, nil); err != nil {
		return err
	}
	return ch.QueueBind(queue, queue, "amq.direct", false, nil)
}

// noteDeclarations creates queues one at a time. It also times the first confirmed publish through another broker,
// which shows any work that a declaration has left undone.
func (t *trial) noteDeclarations(ctx context.Context, name string, first, count int) error {
	declarer, declarerErr := t.channelTo(ctx, 0)
	publisher, publisherErr := t.channelTo(ctx, 1)
	if err := errors.Join(declarerErr, publisherErr); err != nil {
		return err
	}
	declarations, publishes := make([]time.Duration, count), make([]time.Duration, count)
	all, err := t.costOf(func() error {
		for i := range count {
			queue, began := fmt.Sprint("queue-", first+i), time.Now()
			if err := declareAndBind(declarer, queue); err != nil {
				return err
			}
			declarations[i] = time.Since(began)
			if err := (series{exchange: "amq.direct", key: queue, count: 1, size: 1}).publish(ctx, publisher); err != nil {
				return err
			}
			publishes[i] = time.Since(began) - declarations[i]
		}
		return nil
	})
	if err != nil {
		return err
	}
	t.noteTimes(name+", declare and bind", declarations)
	t.noteTimes(name+", first publish", publishes)
	t.note(name+", CPU for each, ms", all.cpu.Seconds()*1000/float64(count))
	return nil
}
