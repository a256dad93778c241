package matrix

import (
	"context"
	"errors"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
)

func stompStates() []*state {
	return []*state{stompBacklog("queue", "stomp-queue", "/queue/", ""),
		stompBacklog("durable subscription", "stomp-durable", "/topic/", "\nactivemq.subscriptionName:reader"),
		stompScheduled()}
}

// stompConn marks the retriable errors. An ERROR frame has no code, but the broker keeps the connection open unless
// another attempt may succeed, or the login has failed.
type stompConn struct{ *stomp.Conn }

func (c stompConn) Request(frame string) error { return c.classify(c.Conn.Request(frame)) }

func (c stompConn) Receive() (stomp.Frame, error) {
	m, err := c.Conn.Receive()
	return m, c.classify(err)
}

func (c stompConn) classify(err error) error {
	if err == nil || retriable(err) || says(err, "password is invalid") {
		return err
	}
	closed := c.Conn.Request("BEGIN\ntransaction:" + unique() + "\n\n")
	if retriable(closed) {
		return transient{err}
	}
	return err
}

func (s *session) stomp(clientID string) (c stompConn, _ error) {
	socket, err := s.dial("stomp")
	if err != nil {
		return c, err
	}
	c.Conn, err = stomp.Connect(socket, s.user, s.password, clientID)
	if err == nil {
		s.onClose(func() error { return c.Request("DISCONNECT\n\n") })
	}
	return c, c.classify(err)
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

// stompScheduled leaves a message to a topic that is due in a day. Its check also schedules another one, which needs
// the definition of the scheduler's queue.
func stompScheduled() *state {
	const id = "jms.scheduled-messages"
	schedule := func(s *session) error {
		c, err := s.stomp(unique())
		if err != nil {
			return err
		}
		return c.Request("SEND\nAMQ_SCHEDULED_DELAY:86400000\ndestination:/topic/stomp-later\n\nlater")
	}
	check := func(s *session) error {
		c, err := s.grpc()
		if err != nil {
			return err
		}
		count, err := c.Queue(id).Count(s.ctx)
		if err != nil {
			return err
		}
		if count.Waiting == 0 {
			return errors.New("the scheduled message is missing")
		}
		return schedule(s)
	}
	return &state{name: "scheduled messages of topics", id: id, declare: schedule, check: check, newest: true}
}
