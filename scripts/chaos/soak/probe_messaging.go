package main

// The AMQP and MQTT probes have a publisher and a subscriber at each broker, and each subscriber receives all messages.

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

// roam runs one connection after the other. After an error, the client connects to the next broker. In a new round,
// stay returns false, and the client returns to its home broker. stay also pauses between two messages.
func (w *workload) roam(listener string, home int, connect func(addr string, stay func() bool) error) {
	at := home
	w.loop(retryPause, func(int) error {
		round, recalls, broker, began := w.round.Load(), w.recalls.Load(), at, time.Now()
		err := connect(w.addrs[listener][at], func() bool {
			recalled := broker != home && w.recalls.Load() != recalls
			return !recalled && measure.Pause(w.ctx, 2*sickPause) == nil && w.round.Load() == round
		})
		if err == nil {
			at = home
			return nil
		}
		at = nextBroker(at)
		return sessionError{err, broker, began}
	})
}

// publishWhile publishes one message at a time until the first error.
func publishWhile(stay func() bool, l *ledger, sent *counter, publish func(body string) error) error {
	publishOne := func() error {
		body, acknowledged := l.next("", 0)
		if err := publish(body); err != nil {
			return err
		}
		acknowledged()
		sent.Add(1)
		return nil
	}
	for more := true; more; more = stay() {
		if err := l.w.sendOnce(publishOne); err != nil {
			return err
		}
	}
	return nil
}

// idleWhile waits for the end of a subscriber's connection.
func idleWhile(stay, open func() bool) error {
	for stay() {
		if !open() {
			return errors.New("the subscriber lost its connection")
		}
	}
	return nil
}

func amqpProbe(config amqp.Config) probe {
	return func(ctx context.Context, w *workload) error {
		p := amqpProber{w, config}
		err := eventually(ctx, func(context.Context) error { return p.connect(w.amqp.Addr(), p.declare) })
		if err != nil {
			return err
		}
		l := w.ledger()
		for i := range replicas {
			sent, r := w.counter(fmt.Sprint("sent ", i+1)), l.reader(fmt.Sprint("read ", i+1))
			w.roam("amqp", i, func(addr string, stay func() bool) error {
				return p.connect(addr, func(ch *amqp.Channel) error {
					return publishWhile(stay, l, sent, func(body string) error { return p.publish(ch, body) })
				})
			})
			w.roam("amqp", i, func(addr string, stay func() bool) error {
				return p.connect(addr, func(ch *amqp.Channel) error { return p.consume(ch, p.queue(i), r, stay, nil) })
			})
		}
		return nil
	}
}

type amqpProber struct {
	w      *workload
	config amqp.Config
}

func (p amqpProber) queue(i int) string { return fmt.Sprint(p.w.name, "-", i+1) }

func (c *cluster) amqpURL(addr string) string {
	return fmt.Sprintf("%s%s:%s@%s/", c.scheme("amqp"), appUser, c.password, addr)
}

func (p amqpProber) connect(addr string, use func(*amqp.Channel) error) error {
	config := p.config
	config.TLSClientConfig = p.w.serverTLS.Clone()
	conn, err := amqp.DialConfig(p.w.amqpURL(addr), config)
	if err != nil {
		return errors.New("connecting: " + err.Error()) // see amqpClient.connect
	}
	defer func() { _ = conn.CloseDeadline(time.Now().Add(time.Second)) }()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	if err := ch.Confirm(false); err != nil {
		return err
	}
	err = use(ch)
	if err != nil && conn.IsClosed() {
		return fmt.Errorf("%w: %w", errDisconnected, err)
	}
	return err
}

func (p amqpProber) declare(ch *amqp.Channel) error {
	errs := []error{ch.ExchangeDeclare(p.w.name, "fanout", true, false, false, false, nil)}
	for i := range replicas {
		_, err := ch.QueueDeclare(p.queue(i), true, false, false, false, nil)
		errs = append(errs, err, ch.QueueBind(p.queue(i), "", p.w.name, false, nil))
	}
	return errors.Join(errs...)
}

func (p amqpProber) publish(ch *amqp.Channel, body string) error {
	return p.publishTo(ch, p.w.name, "", body)
}

func (p amqpProber) publishTo(ch *amqp.Channel, exchange, key, body string) error {
	confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false,
		amqp.Publishing{Body: []byte(body), DeliveryMode: amqp.Persistent})
	if err != nil {
		return err
	}
	return p.awaitConfirm(confirm)
}

func (p amqpProber) awaitConfirm(confirm *amqp.DeferredConfirmation) error {
	confirmed, err := confirm.WaitContext(p.w.ctx)
	if err == nil && !confirmed {
		err = errors.New("a message was not confirmed")
	}
	return err
}

// consume calls task, unless it is nil, before each acknowledgement. It finishes the current message before it returns.
func (p amqpProber) consume(ch *amqp.Channel, queue string, r *reader, stay func() bool, task func()) error {
	return p.handleEach(ch, queue, stay, func(d amqp.Delivery) {
		r.received(strings.TrimSpace(string(d.Body)), copyID(d), time.Now())
		if task != nil {
			task()
		}
	})
}

// handleEach acknowledges each delivery when handle has returned.
func (p amqpProber) handleEach(ch *amqp.Channel, queue string, stay func() bool, handle func(amqp.Delivery)) error {
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	staying, leave := context.WithCancel(p.w.ctx)
	var handler sync.WaitGroup
	defer handler.Wait()
	defer leave()
	handler.Go(func() {
		defer leave()
		for staying.Err() == nil {
			select {
			case <-staying.Done():
			case d, open := <-deliveries:
				if !open {
					return
				}
				handle(d)
				_ = d.Ack(false) // fails only with the channel, which ends the deliveries
			}
		}
	})
	return idleWhile(stay, func() bool { return staying.Err() == nil })
}

// copyID names the stored copy of a message. AMQP has no such ID, but each first delivery is of a new copy.
func copyID(d amqp.Delivery) string {
	if d.Redelivered {
		return ""
	}
	return rand.Text()
}

func mqttProbe(keepAlive, pingTimeout time.Duration) probe {
	return func(ctx context.Context, w *workload) error {
		p := mqttProber{w: w, keepAlive: keepAlive, pingTimeout: pingTimeout}
		filter := "probes/" + w.name + "/#"
		if err := w.createTopic(ctx, w.name, replicas, map[string]string{"mqtt.filters": filter}); err != nil {
			return err
		}
		l := w.ledger()
		for i := range replicas {
			if err := p.startSubscriber(i, filter, l.reader(fmt.Sprint("read ", i+1))); err != nil {
				return err
			}
		}
		for i := range replicas {
			sent := w.counter(fmt.Sprint("sent ", i+1))
			w.roam("mqtt", i, func(addr string, stay func() bool) error {
				return p.connect(addr, sent.name, nil, func(open context.Context, c mqtt.Client) error {
					return publishWhile(stay, l, sent, func(body string) error {
						return awaitToken(open, c.Publish("probes/"+w.name+"/"+body, 1, false, body))
					})
				})
			})
		}
		return nil
	}
}

type mqttProber struct {
	w                      *workload
	keepAlive, pingTimeout time.Duration
	willTopic, will        string // optional
}

// connect resumes a persistent session. The context of use ends with the connection.
func (p mqttProber) connect(
	addr, name string, handle mqtt.MessageHandler, use func(context.Context, mqtt.Client) error,
) error {
	open, lost := context.WithCancel(p.w.ctx)
	defer lost()
	options := newMQTTDevice(p.w, p.w.name+" "+name).options
	options.Servers = nil
	if p.willTopic != "" {
		options.SetWill(p.willTopic, p.will, 1, false)
	}
	c := mqtt.NewClient(options.AddBroker(p.w.scheme("mqtt") + addr).SetKeepAlive(p.keepAlive).
		SetPingTimeout(p.pingTimeout).SetDefaultPublishHandler(handle).
		SetConnectionLostHandler(func(mqtt.Client, error) { lost() }))
	if err := awaitToken(open, c.Connect()); err != nil {
		return err
	}
	defer c.Disconnect(uint(attemptTimeout.Milliseconds())) // returns as soon as DISCONNECT is sent
	err := use(open, c)
	if err != nil && !c.IsConnectionOpen() {
		return fmt.Errorf("%w: %w", errDisconnected, err)
	}
	return err
}

func (p mqttProber) startSubscriber(home int, filter string, r *reader) error {
	handle := func(_ mqtt.Client, m mqtt.Message) { r.received(string(m.Payload()), "", time.Now()) }
	err := eventually(p.w.ctx, func(context.Context) error {
		return p.connect(p.w.addrs["mqtt"][home], r.name, handle, func(open context.Context, c mqtt.Client) error {
			return awaitToken(open, c.Subscribe(filter, 1, nil))
		})
	})
	if err != nil {
		return err
	}
	p.w.roam("mqtt", home, func(addr string, stay func() bool) error {
		return p.connect(addr, r.name, handle, func(_ context.Context, c mqtt.Client) error {
			return idleWhile(stay, c.IsConnectionOpen)
		})
	})
	return nil
}
