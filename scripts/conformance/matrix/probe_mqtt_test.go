package matrix

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"

	mqtt "github.com/eclipse/paho.mqtt.golang"
)

func mqttStates() []*state {
	return []*state{mqttSession("persistent session", "mqtt-session", ""),
		mqttSession("shared subscription", "mqtt-shared", "$share/workers/"), mqttRetained(), mqttNamed()}
}

// mqttClient is one connection, with MQTT 3.1.1.
type mqttClient struct {
	mqtt.Client
	resumed  bool
	messages chan mqtt.Message
	lost     context.Context // It ends with the connection.
}

func (s *session) mqtt(clientID string, clean bool) (*mqttClient, error) {
	lost, lose := context.WithCancelCause(s.ctx)
	c := &mqttClient{messages: make(chan mqtt.Message, 1024), lost: lost}
	c.Client = mqtt.NewClient(mqtt.NewClientOptions().AddBroker("tls://" + s.addr("mqtt")).
		SetCustomOpenConnectionFn(func(*url.URL, mqtt.ClientOptions) (net.Conn, error) { return s.dial("mqtt") }).
		SetUsername(s.user).SetPassword(s.password).SetClientID(clientID).SetProtocolVersion(4).
		SetCleanSession(clean).SetAutoReconnect(false).SetAutoAckDisabled(true).
		SetConnectionLostHandler(func(_ mqtt.Client, err error) { lose(err) }).
		SetDefaultPublishHandler(func(_ mqtt.Client, m mqtt.Message) { c.messages <- m }))
	token := c.Connect()
	if err := c.await(s.ctx, token); err != nil {
		return nil, err
	}
	s.release(func() { c.Disconnect(uint(dialTimeout.Milliseconds())) })
	c.resumed = token.(*mqtt.ConnectToken).SessionPresent()
	return c, nil
}

func (c *mqttClient) await(ctx context.Context, token mqtt.Token) error {
	select {
	case <-token.Done():
		return token.Error()
	case <-c.lost.Done():
		return context.Cause(c.lost)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *mqttClient) subscribe(ctx context.Context, filter string) error {
	token := c.Subscribe(filter, 1, nil)
	if err := c.await(ctx, token); err != nil {
		return err
	}
	for _, granted := range token.(*mqtt.SubscribeToken).Result() {
		if granted != 1 {
			return fmt.Errorf("the subscription got the code %#x", granted)
		}
	}
	return nil
}

func (c *mqttClient) receive(ctx context.Context) (mqtt.Message, error) {
	select {
	case m := <-c.messages:
		return m, nil
	case <-c.lost.Done():
		return nil, context.Cause(c.lost)
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func createMQTTTopic(s *session, id string) error {
	_, err := createGRPCTopic(s, id, map[string]string{"mqtt.filters": id + "/#"})
	return err
}

// mqttSession subscribes only in declare, so the session must keep its subscription and its backlog.
func mqttSession(name, id, share string) *state {
	declare := func(s *session) error {
		if err := createMQTTTopic(s, id); err != nil {
			return err
		}
		c, err := s.mqtt(id, false)
		if err != nil {
			return err
		}
		return c.subscribe(s.ctx, share+id+"/#")
	}
	b := mqttBacklog(id, id)
	if share == "" {
		b.order = logOrder
	}
	return &state{name: name, id: id, declare: declare, backlog: b}
}

// mqttNamed has a persistent session that subscribes to a plain topic by its name.
func mqttNamed() *state {
	const id = "mqtt-named"
	declare := func(s *session) error {
		if _, err := createPlainTopic(s, id); err != nil {
			return err
		}
		c, err := s.mqtt(id, false)
		if err != nil {
			return err
		}
		return c.subscribe(s.ctx, "$topic/"+id)
	}
	return &state{name: "session on `$topic/`", id: id, declare: declare, newest: true,
		backlog: mqttBacklog(id, "$topic/"+id)}
}

// mqttBacklog publishes below a prefix, and receives with the session of a client ID.
func mqttBacklog(id, prefix string) *backlog {
	sender := func(s *session) (sendFunc, error) {
		c, err := s.mqtt(unique(), true)
		return func(ctx context.Context, body string) error {
			return c.await(ctx, c.Publish(prefix+"/"+body, 1, false, body))
		}, err
	}
	receiver := func(s *session) (receiveFunc, error) {
		c, err := s.mqtt(id, false)
		if err != nil {
			return nil, err
		}
		if !c.resumed {
			return nil, permanent{errors.New("the broker has no session")}
		}
		return func(ctx context.Context) ([]string, error) {
			m, err := c.receive(ctx)
			if err != nil {
				return nil, err
			}
			m.Ack()
			// A PUBACK has no response. This request follows it, and changes nothing.
			return []string{string(m.Payload())}, c.await(ctx, c.Unsubscribe(id+"/none/#"))
		}, nil
	}
	return newBacklog(sender, receiver)
}

func mqttRetained() *state {
	const id = "mqtt-retained"
	body := unique()
	declare := func(s *session) error {
		if err := createMQTTTopic(s, id); err != nil {
			return err
		}
		c, err := s.mqtt(unique(), true)
		if err != nil {
			return err
		}
		return c.await(s.ctx, c.Publish(id+"/value", 1, true, body))
	}
	check := func(s *session) error {
		c, err := s.mqtt(unique(), true)
		if err != nil {
			return err
		}
		if err := c.subscribe(s.ctx, id+"/#"); err != nil {
			return err
		}
		// Retained messages come before those that are published after the subscription.
		if err := c.await(s.ctx, c.Publish(id+"/value", 1, false, "none")); err != nil {
			return err
		}
		m, err := c.receive(s.ctx)
		if err != nil {
			return err
		}
		return expect("retained message", string(m.Payload()), body)
	}
	return &state{name: "retained messages", id: id, declare: declare, check: check}
}
