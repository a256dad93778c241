package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
	"github.com/eclipse/paho.mqtt.golang/packets"
)

func init() { register("mqtt", mqttDevices) }

// mqttDevices publishes with QoS 1 through a load balancer. Each subscriber subscribes only once, so its session must
// survive every step. One of them is offline most of the time, and two share a subscription. The publisher
// retains some messages, and often takes its session over from a connection that is still open.
func mqttDevices(ctx context.Context, w *workload) error {
	if err := w.createTopic(ctx, "sensors", 3, map[string]string{"mqtt.filters": "sensors/#"}); err != nil {
		return err
	}
	l := w.ledger()
	shared := l.reader("shared")
	for _, s := range []struct {
		name, filter string
		reader       *reader
	}{
		{"online", "sensors/#", l.reader("online", inOrder)}, {"sleepy", "sensors/+", l.reader("sleepy", inOrder)},
		{"worker-1", "$share/workers/sensors/#", shared}, {"worker-2", "$share/workers/sensors/#", shared},
	} {
		d := newMQTTDevice(w, s.name)
		d.options.SetDefaultPublishHandler(func(_ mqtt.Client, m mqtt.Message) {
			s.reader.received(string(m.Payload()), "", time.Now())
		})
		if err := d.do(func() mqtt.Token { return d.client.Subscribe(s.filter, 1, nil) }); err != nil {
			return err
		}
		w.loop(time.Second, func(n int) error {
			if s.name == "sleepy" && n%3 > 0 {
				d.disconnect()
				return nil
			}
			return attempt(w.ctx, d.connect)
		})
	}
	d := newMQTTDevice(w, "sensor")
	w.send(50*time.Millisecond, func(n int) error {
		topic := fmt.Sprint("sensors/", n%8)
		body, acknowledged := l.next(topic, 0)
		d.replace = n%20 == 19
		err := d.do(func() mqtt.Token { return d.client.Publish(topic, 1, n%3 == 0, body) })
		if err == nil {
			acknowledged()
		}
		return err
	})
	return nil
}

// mqttDevice is a persistent session, for one goroutine at a time.
type mqttDevice struct {
	w          *workload
	options    *mqtt.ClientOptions
	client     mqtt.Client
	disconnect context.CancelFunc
	replace    bool // the next request opens a new connection, even if the current one works
}

func newMQTTDevice(w *workload, name string) *mqttDevice {
	return &mqttDevice{w: w, disconnect: func() {},
		options: mqtt.NewClientOptions().AddBroker("tls://" + w.mqtt.Addr()).SetTLSConfig(w.serverTLS.Clone()).
			SetUsername(appUser).SetPassword(w.password).SetClientID(name).
			SetProtocolVersion(4).SetCleanSession(false).SetAutoReconnect(false)}
}

func (d *mqttDevice) connect(ctx context.Context) error {
	if d.client != nil && d.client.IsConnectionOpen() && !d.replace {
		return nil
	}
	d.replace = false
	defer d.disconnect() // of the previous connection
	c := mqtt.NewClient(d.options)
	token := c.Connect()
	var connected context.Context
	connected, d.disconnect = context.WithCancel(d.w.ctx)
	context.AfterFunc(connected, func() { c.Disconnect(100) })
	err := awaitToken(ctx, token)
	switch {
	case errors.Is(err, packets.ErrorRefusedNotAuthorised), errors.Is(err, packets.ErrorRefusedBadUsernameOrPassword):
		d.w.violation("valid credentials were refused: %v", err)
	case err != nil:
	case d.client != nil && !token.(*mqtt.ConnectToken).SessionPresent():
		d.w.violation("the session of %s was lost", d.options.ClientID)
	default:
		d.client = c
	}
	return err
}

// do repeats a request until it succeeds.
func (d *mqttDevice) do(request func() mqtt.Token) error {
	return d.w.retry(func(ctx context.Context) error {
		if err := d.connect(ctx); err != nil {
			return err
		}
		// Paho keeps a request of a persistent session pending when its connection is lost.
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		return awaitToken(ctx, request())
	})
}

func awaitToken(ctx context.Context, token mqtt.Token) error {
	select {
	case <-token.Done():
		return token.Error()
	case <-ctx.Done():
		return ctx.Err()
	}
}
