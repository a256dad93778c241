package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	taskTime = 2 * time.Second
	// pikaPython is the interpreter that 'make ordinary' sets up.
	pikaPython = "bin/ordinary-python/bin/python"
	// delayedBurst is the number of delayed messages that are published together, and the prefetch of their consumer.
	delayedBurst     = 40
	delayedPerSecond = delayedBurst * int(time.Second/(2*sickPause))
	// exclusiveKept is the number of messages that stay in an exclusive queue.
	exclusiveKept = 2
)

// roam is workload.roam with a channel.
func (p amqpProber) roam(home int, use func(ch *amqp.Channel, stay func() bool) error) {
	p.w.roam("amqp", home, func(addr string, stay func() bool) error {
		return p.connect(addr, func(ch *amqp.Channel) error { return use(ch, stay) })
	})
}

// publishMany has count messages in flight. compose returns each message, and the function that acknowledges it.
func (p amqpProber) publishMany(
	ch *amqp.Channel, exchange string, count int, compose func(i int) (amqp.Publishing, func()),
) (err error) {
	confirms := map[*amqp.DeferredConfirmation]func(){}
	for i := range count {
		m, acknowledged := compose(i)
		m.DeliveryMode = amqp.Persistent
		confirm, err := ch.PublishWithDeferredConfirm(exchange, p.w.name, false, false, m)
		if err != nil {
			return err
		}
		confirms[confirm] = acknowledged
	}
	for confirm, acknowledged := range confirms {
		if refusal := p.awaitConfirm(confirm); refusal != nil {
			err = refusal
			continue
		}
		acknowledged()
	}
	return err
}

// fillQueue declares the workload's queue, and publishes tasks that are padded with spaces.
func (p amqpProber) fillQueue(tasks, taskBytes int) (*reader, error) {
	l := p.w.untimedLedger()
	return l.reader("received"), p.connect(p.w.amqp.Addr(), func(ch *amqp.Channel) error {
		if _, err := ch.QueueDeclare(p.w.name, true, false, false, false, nil); err != nil {
			return err
		}
		return p.publishMany(ch, "", tasks, func(int) (amqp.Publishing, func()) {
			body, acknowledged := l.next("", 0)
			return amqp.Publishing{Body: fmt.Appendf(nil, "%-*s", taskBytes, body)}, acknowledged
		})
	})
}

// queueWorker has a worker at each broker, which prefetches the tasks of several minutes.
func queueWorker(_ context.Context, w *workload) error {
	const tasks, taskBytes, prefetch = 3000, 2000, 100
	p := amqpProber{w, amqpDefaults}
	r, err := p.fillQueue(tasks, taskBytes)
	if err != nil {
		return err
	}
	for i := range replicas {
		done := w.counter(fmt.Sprint("tasks ", i+1))
		p.roam(i, func(ch *amqp.Channel, stay func() bool) error {
			if err := ch.Qos(prefetch, 0, false); err != nil {
				return err
			}
			return p.consume(ch, w.name, r, stay, func() {
				w.work(taskTime)
				done.Add(1)
			})
		})
	}
	return nil
}

// blockingWorker runs worker.py, whose prefetched messages do not fit into its socket's buffers.
func blockingWorker(_ context.Context, w *workload) error {
	const tasks, taskBytes = 30, 500_000 // the kernel can enlarge the buffers to several MB
	r, err := amqpProber{w, amqpDefaults}.fillQueue(tasks, taskBytes)
	if err != nil {
		return err
	}
	source, err := w.writeSource("worker.py")
	if err != nil {
		return err
	}
	url := fmt.Sprintf("amqps://%s:%s@%s/", appUser, w.password, w.addrs["amqp"][replicas-1])
	_, err = w.startProgram([]string{pikaPython, source, url, w.caFile(), w.name}, func(line string) error {
		r.received(strings.TrimPrefix(line, "received "), "", time.Now())
		return nil
	})
	return err
}

// delayedMessages keeps the broker moving messages that have become due. The publisher never sends a message again, so
// any second copy is the broker's.
func delayedMessages(_ context.Context, w *workload) error {
	const burst, leastDelay, spread = delayedBurst, 3 * time.Second, 4 * sickPause
	p := amqpProber{w, amqpDefaults}
	err := p.connect(w.amqp.Addr(), func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(w.name, true, false, false, false, nil)
		return errors.Join(err,
			ch.ExchangeDeclare(w.name, "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "fanout"}),
			ch.QueueBind(w.name, "", w.name, false, nil))
	})
	if err != nil {
		return err
	}
	l := w.ledger()
	r := l.reader("received")
	compose := func(i int) (amqp.Publishing, func()) {
		delay := leastDelay + spread*time.Duration(i)/burst
		body, acknowledged := l.next("", delay)
		return amqp.Publishing{Body: []byte(body), Headers: amqp.Table{"x-delay": delay.Milliseconds()}}, acknowledged
	}
	p.roam(0, func(ch *amqp.Channel, stay func() bool) (err error) {
		for err == nil && stay() {
			err = w.sendOnce(func() error { return p.publishMany(ch, w.name, burst, compose) })
		}
		return err
	})
	p.roam(1, func(ch *amqp.Channel, stay func() bool) error {
		if err := ch.Qos(burst, 0, false); err != nil {
			return err
		}
		return p.consume(ch, w.name, r, stay, nil)
	})
	return nil
}

// exclusiveQueues has a client at each broker, which keeps some confirmed messages in an exclusive queue.
func exclusiveQueues(_ context.Context, w *workload) error {
	p := amqpProber{w, amqpDefaults}
	for i := range replicas {
		progress := w.counter(fmt.Sprint("client ", i+1))
		w.roam("amqp", i, func(addr string, stay func() bool) error {
			q, began := &exclusiveQueue{amqpProber: p}, time.Now()
			err := p.connect(addr, func(ch *amqp.Channel) error { return q.use(ch, stay, progress) })
			if err == nil || w.ctx.Err() != nil {
				return nil
			}
			lost := w.incidentOf(sessionError{err, slices.Index(w.addrs["amqp"], addr), began})
			lost.harm = loss
			for range q.confirmed - q.received {
				w.record(lost)
			}
			return err
		})
	}
	return nil
}

type exclusiveQueue struct {
	amqpProber
	confirmed, received int
}

func (q *exclusiveQueue) use(ch *amqp.Channel, stay func() bool, progress *counter) error {
	declared, err := ch.QueueDeclare("", false, false, true, false, nil)
	if err != nil {
		return err
	}
	for stay() {
		for q.confirmed-q.received <= exclusiveKept {
			if err := q.publishTo(ch, "", declared.Name, fmt.Sprint(q.confirmed)); err != nil {
				return err
			}
			q.confirmed++
		}
		d, _, err := ch.Get(declared.Name, true)
		if err != nil {
			return err
		}
		if string(d.Body) != fmt.Sprint(q.received) {
			return fmt.Errorf("the exclusive queue returned %q instead of message %d", d.Body, q.received)
		}
		q.received++
		progress.Add(1)
	}
	return nil
}
