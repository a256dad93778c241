package main

import (
	"context"
	"errors"
	"fmt"
	"sync"

	amqp10 "github.com/Azure/go-amqp"
)

var amqp10Driver = driver{name: "go-amqp", queue: true, create: createJMSQueue, write: (*flow).writeAMQP10,
	read: (*flow).readAMQP10}

func (f *flow) connectAMQP10(addr string, use func(*amqp10.Session) error) error {
	ctx, cancel := context.WithTimeout(f.ctx, attemptTimeout)
	defer cancel()
	conn, err := amqp10.Dial(ctx, f.scheme("amqp")+addr,
		&amqp10.ConnOptions{TLSConfig: f.serverTLS.Clone(), SASLType: amqp10.SASLTypePlain(appUser, f.password)})
	if err != nil {
		return fmt.Errorf("connecting: %w", err)
	}
	defer func() { _ = conn.Close() }()
	session, err := conn.NewSession(ctx, nil)
	if err == nil {
		err = use(session)
	}
	if errors.As(err, new(*amqp10.ConnError)) {
		return fmt.Errorf("%w: %w", errDisconnected, err)
	}
	return err
}

// createJMSQueue creates the kind of queue that AMQP 1.0, OpenWire and STOMP all create on first use.
func createJMSQueue(ctx context.Context, f *flow) error {
	return f.connectAMQP10(f.addrs["amqp"][0], func(s *amqp10.Session) error {
		_, err := s.NewSender(ctx, f.name, nil)
		return err
	})
}

func (f *flow) writeAMQP10(broker int, use func(sender) error) error {
	return f.connectAMQP10(f.addrs["amqp"][broker], func(s *amqp10.Session) error {
		link, err := s.NewSender(f.ctx, f.name, nil)
		if err != nil {
			return err
		}
		return use(func(messages []outgoing) error { return sendAMQP10(f.ctx, link, messages) })
	})
}

func sendAMQP10(ctx context.Context, link *amqp10.Sender, messages []outgoing) error {
	var receipts []amqp10.SendReceipt
	for _, m := range messages {
		receipt, err := link.SendWithReceipt(ctx,
			&amqp10.Message{Header: &amqp10.MessageHeader{Durable: true}, Data: [][]byte{m.body}}, nil)
		if err != nil {
			return err
		}
		receipts = append(receipts, receipt)
	}
	for i, receipt := range receipts {
		outcome, err := receipt.Wait(ctx)
		if err != nil {
			return err
		}
		if _, accepted := outcome.(*amqp10.StateAccepted); !accepted {
			return fmt.Errorf("a message was not accepted: %T %+v", outcome, outcome)
		}
		messages[i].acknowledged()
	}
	return nil
}

func (f *flow) readAMQP10() error {
	for reader := range f.traffic.readers {
		f.roam("amqp", 0, func(addr string, stay func() bool) error {
			return f.connectAMQP10(addr, func(s *amqp10.Session) error { return f.receiveAMQP10(s, reader, stay) })
		})
	}
	return nil
}

// receiveAMQP10 finishes the current message before it returns.
func (f *flow) receiveAMQP10(s *amqp10.Session, reader int, stay func() bool) error {
	link, err := s.NewReceiver(f.ctx, f.name, &amqp10.ReceiverOptions{Credit: int32(f.prefetchCount(amqpPrefetch))})
	if err != nil {
		return err
	}
	staying, leave := context.WithCancel(f.ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer leave()
	watcher.Go(func() {
		defer leave()
		_ = idleWhile(stay, func() bool { return staying.Err() == nil })
	})
	for {
		m, err := link.Receive(staying, nil)
		if staying.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		f.deliver(reader, m.GetData(), "")
		f.work(reader)
		if err := link.AcceptMessage(f.ctx, m); err != nil {
			return err
		}
	}
}
