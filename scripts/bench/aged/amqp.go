package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	// confirmBytes and confirmMessages bound what a publisher has not seen confirmed.
	confirmBytes, confirmMessages = 8 << 20, 1000
	workerPrefetch                = 100
)

// dialAMQP connects to one of the brokers, until the context ends. wrap, unless it is nil, replaces the socket.
func (t *trial) dialAMQP(ctx context.Context, i int, wrap func(net.Conn) net.Conn) (*amqp.Connection, error) {
	addrs := t.addrs("amqp")
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", addrs[i%len(addrs)])
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = socket.Close() })
	used := socket
	if wrap != nil {
		used = wrap(socket)
	}
	login := &amqp.PlainAuth{Username: "guest", Password: "guest"}
	return amqp.Open(used, amqp.Config{SASL: []amqp.Authentication{login}, Vhost: "/"})
}

// channelTo returns a channel with confirms, on which the queues have been declared.
func (t *trial) channelTo(ctx context.Context, i int, queues ...string) (*amqp.Channel, error) {
	conn, err := t.dialAMQP(ctx, i, nil)
	if err != nil {
		return nil, err
	}
	ch, err := conn.Channel()
	if err != nil {
		return nil, err
	}
	for _, queue := range queues {
		if _, err := ch.QueueDeclare(queue, true, false, false, false, nil); err != nil {
			return nil, fmt.Errorf("declaring %s: %w", queue, err)
		}
	}
	return ch, ch.Confirm(false)
}

// series is a number of persistent messages of one size.
type series struct {
	exchange, key string
	count, size   int
	headers       func(i int) amqp.Table // may be nil
}

// publish returns when all messages are confirmed.
func (s series) publish(ctx context.Context, ch *amqp.Channel) error {
	body := make([]byte, s.size)
	_, _ = rand.Read(body)
	window := min(max(confirmBytes/s.size, 1), confirmMessages)
	for sent := 0; sent < s.count; {
		var confirms []*amqp.DeferredConfirmation
		for ; len(confirms) < window && sent < s.count; sent++ {
			m := amqp.Publishing{Body: body, DeliveryMode: amqp.Persistent}
			if s.headers != nil {
				m.Headers = s.headers(sent)
			}
			confirm, err := ch.PublishWithDeferredConfirm(s.exchange, s.key, false, false, m)
			if err != nil {
				return err
			}
			confirms = append(confirms, confirm)
		}
		for _, confirm := range confirms {
			if confirmed, err := confirm.WaitContext(ctx); !confirmed {
				return errors.Join(errors.New("a message was not confirmed"), err)
			}
		}
	}
	return nil
}

func consume(ch *amqp.Channel, queue string, prefetch int) (<-chan amqp.Delivery, error) {
	if err := ch.Qos(prefetch, 0, false); err != nil {
		return nil, err
	}
	return ch.Consume(queue, "", false, false, false, false, nil)
}

// receive takes a number of deliveries, and acknowledges those without the header keptHeader.
func receive(deliveries <-chan amqp.Delivery, count int) error {
	for received := range count {
		d, open := <-deliveries
		if !open {
			return fmt.Errorf("the consumer has ended after %d of %d messages", received, count)
		}
		if d.Headers[keptHeader] != nil {
			continue
		}
		if err := d.Ack(false); err != nil {
			return err
		}
	}
	return nil
}
