package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	amqp10 "github.com/Azure/go-amqp"
)

func init() { register("amqp10", amqp10Selectors) }

const amqp10Queue = "amqp10-parcels"

// amqp10Selectors sends to one queue over AMQP 1.0. Two consumers with selectors divide its messages, and fail the
// first delivery of each.
func amqp10Selectors(ctx context.Context, w *workload) error {
	err := eventually(ctx, func(ctx context.Context) error {
		err := withAMQP10(ctx, w, func(s *amqp10.Session) error {
			_, err := s.NewSender(ctx, amqp10Queue, nil) // creates the queue
			return err
		})
		w.note(err)
		return err
	})
	if err != nil {
		return err
	}
	w.atEnd(empty(w.client.Queue(amqp10Queue)))
	l := w.ledger()
	w.send(500*time.Millisecond, func(int) error {
		return attempt(w.ctx, func(ctx context.Context) error {
			return withAMQP10(ctx, w, func(s *amqp10.Session) error { return sendParcels(ctx, s, l) })
		})
	})
	accepted := l.reader("accepted")
	for lane := range int32(2) {
		w.loop(200*time.Millisecond, func(int) error {
			return withAMQP10(w.ctx, w, func(s *amqp10.Session) error { return receiveParcels(w, s, lane, accepted) })
		})
	}
	return nil
}

func sendParcels(ctx context.Context, s *amqp10.Session, l *ledger) error {
	sender, err := s.NewSender(ctx, amqp10Queue, nil)
	for i, key := int32(0), rand.Text(); i < 6 && err == nil; i++ {
		body, acknowledged := l.next(key, 0)
		if err = sender.Send(ctx, &amqp10.Message{
			Header: &amqp10.MessageHeader{Durable: true}, ApplicationProperties: map[string]any{"lane": i % 2}, Value: body,
		}, nil); err == nil {
			acknowledged()
		}
	}
	return err
}

func receiveParcels(w *workload, s *amqp10.Session, lane int32, accepted *reader) error {
	r, err := s.NewReceiver(w.ctx, amqp10Queue, &amqp10.ReceiverOptions{
		Credit: 20, Filters: []amqp10.LinkFilter{amqp10.NewSelectorFilter(fmt.Sprint("lane = ", lane))},
	})
	for err == nil {
		var m *amqp10.Message
		if m, err = r.Receive(w.ctx, nil); err != nil {
			break
		}
		if m.ApplicationProperties["lane"] != lane {
			w.violation("the consumer of lane %d got a message with the properties %v", lane, m.ApplicationProperties)
		}
		if m.Header.DeliveryCount == 0 {
			err = r.ModifyMessage(w.ctx, m, &amqp10.ModifyMessageOptions{DeliveryFailed: true})
			continue
		}
		accepted.received(fmt.Sprint(m.Value), "", time.Now())
		err = r.AcceptMessage(w.ctx, m)
	}
	return err
}

// withAMQP10 calls f with a new connection through the load balancer.
func withAMQP10(ctx context.Context, w *workload, f func(*amqp10.Session) error) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	conn, err := amqp10.Dial(ctx, "amqps://"+w.amqp.Addr(), &amqp10.ConnOptions{
		TLSConfig: w.serverTLS.Clone(), SASLType: amqp10.SASLTypePlain(appUser, w.password), IdleTimeout: attemptTimeout,
	})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	s, err := conn.NewSession(ctx, nil)
	if err == nil {
		err = f(s)
	}
	if e, ok := errors.AsType[*amqp10.Error](err); ok && e.Condition == amqp10.ErrCondUnauthorizedAccess {
		w.violation("a permitted request was denied: %v", err)
	}
	return err
}
