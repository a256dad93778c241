package matrix

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/openwire"
)

func openWireStates() []*state {
	return []*state{openWireBacklog("queue", "openwire-queue", openwire.Queue, ""),
		openWireBacklog("durable subscription", "openwire-durable", openwire.Topic, "reader")}
}

func (s *session) openWire(clientID string) (*openwire.Conn, error) {
	socket, err := s.dial("openwire")
	if err != nil {
		return nil, err
	}
	c, err := openwire.Connect(socket, s.user, s.password, clientID)
	if err == nil {
		s.onClose(c.Disconnect)
	}
	return c, err
}

// openWireBacklog sends and acknowledges in transactions. A message that was rolled back must not appear.
func openWireBacklog(name, id string, destination func(string) openwire.Destination, subscription string) *state {
	sender := func(s *session) (sendFunc, error) {
		c, err := s.openWire("")
		return func(ctx context.Context, body string) error {
			defer closeAtEnd(ctx, c)()
			return c.Call(openwire.Begin(), openwire.Send(destination(id), "rolled back"), openwire.Rollback(),
				openwire.Begin(), openwire.Send(destination(id), body), openwire.Commit())
		}, err
	}
	receiver := func(s *session) (receiveFunc, error) {
		c, err := s.openWire(id)
		if err != nil {
			return nil, err
		}
		return func(ctx context.Context) ([]string, error) {
			defer closeAtEnd(ctx, c)()
			m, err := c.Receive()
			if err != nil {
				return nil, err
			}
			return []string{m.Body}, c.Call(openwire.Begin(), openwire.Acknowledge(m), openwire.Commit())
		}, c.Call(openwire.Subscribe(destination(id), subscription))
	}
	return subscribedBacklog(name, id, sender, receiver)
}
