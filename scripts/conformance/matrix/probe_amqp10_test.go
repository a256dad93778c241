package matrix

import (
	"context"
	"fmt"

	amqp "github.com/Azure/go-amqp"
)

func amqp10States() []*state {
	return []*state{amqp10Backlog("queue", "amqp10-queue", "queue://", amqp.DurabilityNone),
		amqp10Backlog("durable subscription", "amqp10-durable", "topic://", amqp.DurabilityUnsettledState)}
}

// amqp10 opens a session. It closes no link, because that would delete a durable subscription.
func (s *session) amqp10(container string) (*amqp.Session, error) {
	socket, err := s.dial("amqp")
	if err != nil {
		return nil, err
	}
	conn, err := amqp.NewConn(s.ctx, socket,
		&amqp.ConnOptions{ContainerID: container, SASLType: amqp.SASLTypePlain(s.user, s.password)})
	if err != nil {
		return nil, err
	}
	s.onClose(conn.Close)
	links, err := conn.NewSession(s.ctx, nil)
	if err == nil {
		s.onClose(func() error { return links.Close(s.ctx) })
	}
	return links, err
}

func amqp10Backlog(name, id, scheme string, durability amqp.Durability) *state {
	sender := func(s *session) (sendFunc, error) {
		links, err := s.amqp10(unique())
		if err != nil {
			return nil, err
		}
		link, err := links.NewSender(s.ctx, scheme+id, nil)
		return func(ctx context.Context, body string) error {
			return link.Send(ctx, &amqp.Message{Header: &amqp.MessageHeader{Durable: true}, Value: body}, nil)
		}, err
	}
	receiver := func(s *session) (receiveFunc, error) {
		links, err := s.amqp10(id)
		if err != nil {
			return nil, err
		}
		link, err := links.NewReceiver(s.ctx, scheme+id, &amqp.ReceiverOptions{Name: "reader", Credit: 10,
			SourceDurability: durability, SettlementMode: amqp.ReceiverSettleModeSecond.Ptr()})
		return func(ctx context.Context) ([]string, error) {
			m, err := link.Receive(ctx, nil)
			if err != nil {
				return nil, err
			}
			return []string{fmt.Sprint(m.Value)}, link.AcceptMessage(ctx, m)
		}, err
	}
	return subscribedBacklog(name, id, sender, receiver)
}

// subscribedBacklog is a state that its first consumer creates.
func subscribedBacklog(name, id string,
	sender func(*session) (sendFunc, error), receiver func(*session) (receiveFunc, error),
) *state {
	b, repeated := newBacklog(sender, receiver).in(queueOrder), false
	return &state{name: name, id: id, backlog: b, declare: func(s *session) error {
		if repeated {
			b.consumerLost()
		}
		repeated = true
		_, err := receiver(s)
		return err
	}}
}
