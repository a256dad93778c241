package rabbitmq

import (
	"cmp"
	"fmt"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// mqttClient returns the MQTT 3.1.1 client that a step's option on names. It has a clean session.
func (s *session) mqttClient(call harness.Call) (mqtt.Client, error) {
	name := cmp.Or(call.Option("on"), "a")
	if client := s.mqttClients[name]; client != nil {
		return client, nil
	}
	options := mqtt.NewClientOptions().AddBroker("tcp://" + s.server.Addr(mqttListener, brokerOf(name))).
		SetClientID(s.namespace + name).SetUsername("guest").SetPassword("guest").SetProtocolVersion(4).
		SetAutoReconnect(false).SetDefaultPublishHandler(func(_ mqtt.Client, m mqtt.Message) {
		line := fmt.Sprintf("%s via %s qos=%d retained=%t", m.Payload(), m.Topic(), m.Qos(), m.Retained())
		s.inbox.add("mqtt-"+name, line)
	})
	client := mqtt.NewClient(options)
	if err := await(call, client.Connect()); err != nil {
		return nil, err
	}
	s.mqttClients[name] = client
	return client, nil
}

func await(call harness.Call, token mqtt.Token) error {
	select {
	case <-token.Done():
		return token.Error()
	case <-call.Context.Done():
		return call.Context.Err()
	}
}

// subscribeMQTT is the verb "mqtt-subscribe FILTER [qos=N] [unsubscribe=true]".
func (s *session) subscribeMQTT(call harness.Call) []string {
	return s.callMQTT(call, func(client mqtt.Client) mqtt.Token {
		if call.Bool("unsubscribe") {
			return client.Unsubscribe(call.Arg(0))
		}
		return client.Subscribe(call.Arg(0), byte(call.Int("qos", 1)), nil)
	})
}

// publishMQTT is the verb "mqtt-publish TOPIC BODY [qos=N] [retain=true]".
func (s *session) publishMQTT(call harness.Call) []string {
	return s.callMQTT(call, func(client mqtt.Client) mqtt.Token {
		return client.Publish(call.Arg(0), byte(call.Int("qos", 1)), call.Bool("retain"), call.Arg(1))
	})
}

func (s *session) callMQTT(call harness.Call, send func(mqtt.Client) mqtt.Token) []string {
	client, err := s.mqttClient(call)
	if err == nil {
		err = await(call, send(client))
	}
	if err != nil {
		return []string{describeError(err)}
	}
	return nil
}
