package matrix

import (
	"context"

	"github.com/flotilla-log/flotilla/scripts/internal/stomp"
)

func stompStates() []*state {
	return []*state{stompBacklog("queue", "stomp-queue", "/queue/", ""),
		stompBacklog("durable subscription", "stomp-durable", "/topic/", "\nactivemq.subscriptionName:reader")}
}

func (s *session) stomp(clientID string) (*stomp.Conn, error) {
	socket, err := s.dial("stomp")
	if err != nil {
		return nil, err
	}
	c, err := stomp.Connect(socket, s.user, s.password, clientID)
	if err == nil {
		s.onClose(func() error { return c.Request("DISCONNECT\n\n") })
	}
	return c, err
}

func stompBacklog(name, id, prefix, subscribeHeaders string) *state {
	sender := func(s *session) (sendFunc, error) {
		c, err := s.stomp(unique())
		return func(ctx context.Context, body string) error {
			defer closeAtEnd(ctx, c)()
			return c.Request("SEND\npersistent:true\ndestination:" + prefix + id + "\n\n" + body)
		}, err
	}
	receiver := func(s *session) (receiveFunc, error) {
		c, err := s.stomp(id)
		if err != nil {
			return nil, err
		}
		return func(ctx context.Context) ([]string, error) {
			defer closeAtEnd(ctx, c)()
			m, err := c.Receive()
			if err != nil {
				return nil, err
			}
			return []string{m.Body}, c.Request("ACK\nid:" + m.Header("ack") + "\n\n")
		}, c.Request("SUBSCRIBE\nid:s\nack:client-individual\ndestination:" + prefix + id + subscribeHeaders + "\n\n")
	}
	return subscribedBacklog(name, id, sender, receiver)
}
