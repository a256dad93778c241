package queueimport

import (
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	// prefetch bounds the messages in memory if the source has to be read by a consumer.
	prefetch = 64
	// consumerPatience is how long such a consumer waits for a message that the queue says it has.
	consumerPatience = 10 * time.Second
	consumerPoll     = 250 * time.Millisecond
)

// source reads one queue with basic.get. Unlike a consumer, that takes no message in advance, and does not delete an
// auto-delete queue with its remaining messages when the import stops early.
type source struct {
	conn    *amqp.Connection
	channel *amqp.Channel
	queue   string
	// deliveries is set for a quorum queue with a single active consumer, which refuses basic.get. A quorum queue is
	// never auto-delete.
	deliveries <-chan amqp.Delivery
	// remaining counts the messages that are still to be read, of those that were ready at first. It is -1 before that.
	remaining int
}

func openSource(conn *amqp.Connection, queue string) (*source, error) {
	channel, err := conn.Channel()
	return &source{conn: conn, channel: channel, queue: queue, remaining: -1}, err
}

// next returns nil at the end. A consumer also returns nil after a short wait if the caller holds messages, because
// these may be what it waits for.
func (s *source) next(ctx context.Context, holding bool) (*amqp.Delivery, error) {
	if s.remaining == 0 {
		return nil, nil
	}
	if s.deliveries != nil {
		return s.receive(ctx, holding)
	}
	d, ok, err := s.channel.Get(s.queue, false)
	if e, refused := errors.AsType[*amqp.Error](err); refused && e.Code == amqp.ResourceLocked && s.remaining < 0 {
		if err := s.consume(); err != nil {
			return nil, err
		}
		return s.next(ctx, holding)
	}
	if err != nil || !ok {
		s.remaining = 0
		return nil, err
	}
	if s.remaining < 0 {
		s.remaining = int(d.MessageCount) + 1
	}
	s.remaining--
	return &d, nil
}

// consume replaces the channel that a refused basic.get has closed.
func (s *source) consume() error {
	channel, err := s.conn.Channel()
	if err != nil {
		return err
	}
	s.channel = channel
	s.remaining, err = s.ready()
	if err != nil || s.remaining == 0 {
		return err
	}
	if err := channel.Qos(min(prefetch, s.remaining), 0, false); err != nil {
		return err
	}
	s.deliveries, err = channel.Consume(s.queue, "", false, false, false, false, nil)
	return err
}

func (s *source) ready() (int, error) {
	q, err := s.channel.QueueDeclarePassive(s.queue, false, false, false, false, nil)
	return q.Messages, err
}

func (s *source) receive(ctx context.Context, holding bool) (*amqp.Delivery, error) {
	patience := consumerPatience
	if holding {
		patience = consumerPoll
	}
	select {
	case d, ok := <-s.deliveries:
		if !ok {
			return nil, errors.New("the connection was closed, or the queue was deleted")
		}
		s.remaining--
		return &d, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(patience):
	}
	if holding {
		return nil, nil
	}
	ready, err := s.ready()
	if err == nil && ready > 0 {
		err = fmt.Errorf("no message has arrived for %v: stop the queue's active consumer", patience)
	}
	s.remaining = 0
	return nil, err
}

// room is how many messages the caller can hold before it has to acknowledge some.
func (s *source) room() int {
	if s.deliveries != nil {
		return prefetch
	}
	return batchMessages
}

// readAhead is how many acknowledgements can still be on their way when next has returned a message.
func (s *source) readAhead() int {
	if s.deliveries != nil {
		return prefetch
	}
	return 0
}

// awaitAcknowledgements must precede the close of the channel. RabbitMQ sends a quorum queue about 32 acknowledgements
// of basic.get at a time, and drops the others with the channel. The answer to another basic.get follows the first
// ones, upon which it sends the rest. A message that this takes is requeued by the close.
func (s *source) awaitAcknowledgements() {
	if s.deliveries == nil {
		_, _, _ = s.channel.Get(s.queue, false) // an error closes the channel, which the caller sees
	}
}
