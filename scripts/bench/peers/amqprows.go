package main

import (
	"context"
	"errors"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// idleConsumers is the number of connections in the row about their memory.
const idleConsumers = 10_000

// amqpSystem is a system that an amqpClient drives.
type amqpSystem interface {
	channel(connectionKey) (*amqp.Channel, error)
}

// exclusive measures the life of an RPC client's reply queue.
func (r *run) exclusive(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.load+time.Minute)
	defer cancel()
	ch, err := r.sys.(amqpSystem).channel(connectionKey{})
	if err != nil {
		return err
	}
	var took []time.Duration
	for start := time.Now(); time.Since(start) < r.cfg.load; {
		began := time.Now()
		if err := useExclusive(ctx, ch); err != nil {
			return errors.Join(err, ch.Close())
		}
		took = append(took, time.Since(began))
	}
	r.percentiles("declare, use and delete an exclusive queue", took)
	return ch.Close()
}

func useExclusive(ctx context.Context, ch *amqp.Channel) error {
	q, err := ch.QueueDeclare("", false, false, true, false, nil)
	if err != nil {
		return err
	}
	replies, err := ch.Consume(q.Name, "", true, false, false, false, nil)
	if err != nil {
		return err
	}
	if err := ch.PublishWithContext(ctx, "", q.Name, false, false, amqp.Publishing{Body: []byte("reply")}); err != nil {
		return err
	}
	select {
	case <-replies:
	case <-ctx.Done():
		return ctx.Err()
	}
	_, err = ch.QueueDelete(q.Name, false, false, false)
	return err
}

// idleConnections measures the resident memory that a connection with a consumer adds, summed over the servers.
func (r *run) idleConnections(ctx context.Context) error {
	if err := r.sys.create(ctx, "idle", servers); err != nil {
		return err
	}
	before, err := r.totalResident()
	if err != nil {
		return err
	}
	for i := range idleConsumers {
		ch, err := r.sys.(amqpSystem).channel(connectionKey{node: i % servers, group: 1 + i})
		if err == nil {
			_, err = ch.Consume(shardName("idle", i%servers), "", false, false, false, false, nil)
		}
		if err = errors.Join(err, ctx.Err()); err != nil {
			return err
		}
	}
	if err := sleep(ctx, r.cfg.load); err != nil {
		return err
	}
	after, err := r.totalResident()
	if err == nil {
		r.report.add(r.name, thousands(idleConsumers)+" idle connections with a consumer", "KB each", fewer,
			(after-before)/idleConsumers/1000)
	}
	return err
}

func (r *run) totalResident() (bytes float64, err error) {
	for _, pid := range r.sys.pids() {
		use, err := usageOf([]int{pid})
		if err != nil {
			return 0, err
		}
		bytes += use.rss
	}
	return bytes, nil
}
