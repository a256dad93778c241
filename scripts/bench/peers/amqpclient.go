package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// amqpClient drives RabbitMQ or Flotilla with amqp091-go. Queue i is declared and used through node i.
type amqpClient struct {
	clients     []string // host:port
	mu          sync.Mutex
	connections map[connectionKey]*amqp.Connection
	one         *amqp.Channel // for publish
}

// connectionKey: the senders share a connection to each node, and so do every hundred workers.
type connectionKey struct{ node, group int }

func newAMQPClient(addrs []string) *amqpClient {
	return &amqpClient{clients: addrs, connections: map[connectionKey]*amqp.Connection{}}
}

// connection to a node, which is shared, or to another one if that node does not answer.
func (r *amqpClient) connection(key connectionKey) (*amqp.Connection, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var errs []error
	if c := r.connections[key]; c != nil && !c.IsClosed() {
		return c, nil
	}
	for i := range servers {
		at := r.clients[(key.node+i)%servers]
		c, err := amqp.DialConfig("amqp://guest:guest@"+at+"/", amqp.Config{
			Heartbeat: 10 * time.Second, Locale: "en_US",
			Dial: func(network, addr string) (net.Conn, error) { return net.DialTimeout(network, addr, time.Second) },
		})
		if err == nil {
			r.connections[key] = c
			return c, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

func (r *amqpClient) channel(key connectionKey) (*amqp.Channel, error) {
	c, err := r.connection(key)
	if err != nil {
		return nil, err
	}
	return c.Channel()
}

func (r *amqpClient) create(_ context.Context, topic string, shards int) error {
	for i := range shards {
		ch, err := r.channel(connectionKey{node: i % servers})
		if err != nil {
			return err
		}
		_, err = ch.QueueDeclare(shardName(topic, i), true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
		if err = errors.Join(err, ch.Close()); err != nil {
			return err
		}
	}
	return nil
}

// later makes a queue of which nobody takes anything, so that its messages expire and go to the other one. That is how
// RabbitMQ delays messages without a plug-in.
func (r *amqpClient) later(ctx context.Context, queue string, delay time.Duration) (scatterer, error) {
	ch, err := r.channel(connectionKey{})
	if err != nil {
		return nil, err
	}
	name := fmt.Sprintf("%s-after-%s-", queue, delay)
	_, err = ch.QueueDeclare(shardName(name, 0), true, false, false, false, amqp.Table{
		"x-queue-type": "quorum", "x-message-ttl": delay.Milliseconds(),
		"x-dead-letter-exchange": "", "x-dead-letter-routing-key": shardName(queue, 0),
	})
	if err = errors.Join(err, ch.Close()); err != nil {
		return nil, err
	}
	return r.scatterer(ctx, name, 1)
}

func persistent(value []byte) amqp.Publishing {
	return amqp.Publishing{DeliveryMode: amqp.Persistent, Body: value}
}

func (r *amqpClient) publish(ctx context.Context, topic string, value []byte) (err error) {
	if r.one == nil || r.one.IsClosed() {
		if r.one, err = r.channel(connectionKey{}); err != nil {
			return err
		}
		if err := r.one.Confirm(false); err != nil {
			return err
		}
	}
	sent, err := r.one.PublishWithDeferredConfirmWithContext(ctx, "", shardName(topic, 0), false, false, persistent(value))
	if err != nil {
		return err
	}
	if ok, err := sent.WaitContext(ctx); err != nil || !ok {
		r.one = nil // a channel that was opened during an election may go on to refuse; it ends with its connection
		return errors.Join(err, errNotConfirmed)
	}
	return nil
}

var errNotConfirmed = errors.New("the server did not confirm a message")

// amqpSender has a channel to each node. Each message is confirmed by itself.
type amqpSender struct {
	topic    string
	channels [servers]*amqp.Channel
	waiting  [servers]chan func(error) // what is not confirmed, in the order of the channel
	readers  sync.WaitGroup
}

func (r *amqpClient) scatterer(_ context.Context, topic string, shards int) (scatterer, error) {
	s := &amqpSender{topic: topic}
	for i := range min(servers, shards) {
		ch, err := r.channel(connectionKey{node: i})
		if err == nil {
			err = ch.Confirm(false)
		}
		if err != nil {
			return nil, err
		}
		confirmed := ch.NotifyPublish(make(chan amqp.Confirmation, jobsUnderWay))
		s.channels[i], s.waiting[i] = ch, make(chan func(error), jobsUnderWay)
		s.readers.Go(func() {
			for c := range confirmed {
				done := <-s.waiting[i]
				if c.Ack {
					done(nil)
				} else {
					done(errNotConfirmed)
				}
			}
			for done := range s.waiting[i] {
				done(errNotConfirmed)
			}
		})
	}
	return s, nil
}

func (s *amqpSender) sendTo(ctx context.Context, shard int, value []byte, done func(error)) {
	i := shard % servers
	s.waiting[i] <- done
	// If this fails, the channel is closed, and done hears of it from the reader.
	_ = s.channels[i].PublishWithContext(ctx, "", shardName(s.topic, shard), false, false, persistent(value))
}

func (s *amqpSender) finish(context.Context) error {
	var errs []error
	for i, ch := range s.channels {
		if ch != nil {
			errs = append(errs, ch.Close())
			close(s.waiting[i])
		}
	}
	s.readers.Wait()
	return errors.Join(errs...)
}

// work gives each worker a channel, whose prefetch is atOnce.
func (r *amqpClient) work(
	ctx context.Context, queue string, shards, workers, atOnce int, handle func([]byte),
) error {
	var wg sync.WaitGroup
	for i := range shards {
		for w := range workers {
			key := connectionKey{node: i % servers, group: 1 + w/workersPerConnection}
			wg.Go(func() {
				for ctx.Err() == nil {
					// It ends when the node does. Another one has the queue then.
					_ = r.consume(ctx, key, shardName(queue, i), atOnce, handle)
				}
			})
		}
	}
	wg.Wait()
	return nil
}

func (r *amqpClient) consume(
	ctx context.Context, key connectionKey, queue string, atOnce int, handle func([]byte),
) error {
	ch, err := r.channel(key)
	if err == nil {
		defer func() { _ = ch.Close() }()
		err = ch.Qos(atOnce, 0, false)
	}
	if err != nil {
		time.Sleep(5 * time.Millisecond)
		return err
	}
	messages, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	for {
		select {
		case m, ok := <-messages:
			if !ok {
				return amqp.ErrClosed
			}
			handle(m.Body)
			if err := m.Ack(false); err != nil {
				return err
			}
		case <-ctx.Done():
			return nil
		}
	}
}

func (r *amqpClient) disconnect() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.connections {
		_ = c.Close()
	}
}
