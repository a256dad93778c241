package main

// All AMQP and MQTT clients begin at the first broker, so that a few of them take it to its limits.

import (
	"context"
	"fmt"

	mqtt "github.com/eclipse/paho.mqtt.golang"
	amqp "github.com/rabbitmq/amqp091-go"
)

// amqpPrefetch is the large prefetch count.
const amqpPrefetch = 100

var (
	amqpDriver = driver{name: "amqp091", queue: true, create: declareQueue, write: (*flow).writeAMQP,
		read: (*flow).readAMQP}
	pikaDriver = driver{name: "pika", needs: needFiles(pikaPython), queue: true, create: declareQueue,
		write: (*flow).writeAMQP, read: (*flow).readPika}
	mqttDriver = driver{name: "paho", backlogMax: queuedMax, fixedPrefetch: true, create: createSessions,
		write: (*flow).writeMQTT, read: (*flow).readMQTT}
)

func (f *flow) amqpProber() amqpProber { return amqpProber{f.workload, amqpDefaults} }

func declareQueue(_ context.Context, f *flow) error {
	return f.amqpProber().connect(f.addrs["amqp"][0], func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(f.name, true, false, false, false, nil)
		return err
	})
}

func (f *flow) writeAMQP(broker int, use func(sender) error) error {
	return f.writeToExchange(broker, "", nil, use)
}

// writeToExchange calls headers, unless it is nil, for each message.
func (f *flow) writeToExchange(broker int, exchange string, headers func() amqp.Table, use func(sender) error) error {
	p := f.amqpProber()
	return p.connect(f.addrs["amqp"][broker], func(ch *amqp.Channel) error {
		return use(func(messages []outgoing) error {
			return p.publishMany(ch, exchange, len(messages), func(i int) (amqp.Publishing, func()) {
				m := amqp.Publishing{Body: messages[i].body}
				if headers != nil {
					m.Headers = headers()
				}
				return m, messages[i].acknowledged
			})
		})
	})
}

func (f *flow) readAMQP() error {
	for reader := range f.traffic.readers {
		f.amqpProber().roam(0, func(ch *amqp.Channel, stay func() bool) error {
			if err := ch.Qos(f.prefetchCount(amqpPrefetch), 0, false); err != nil {
				return err
			}
			return f.amqpProber().handleEach(ch, f.name, stay, func(d amqp.Delivery) {
				f.deliver(reader, d.Body, copyID(d))
				f.work(reader)
			})
		})
	}
	return nil
}

func (f *flow) readPika() error {
	source, err := f.writeSource("workers.py")
	if err != nil {
		return err
	}
	argv := []string{pikaPython, source, f.name, f.caFile(), fmt.Sprint(f.prefetchCount(amqpPrefetch))}
	for _, addr := range f.addrs["amqp"][:replicas] {
		argv = append(argv, f.amqpURL(addr))
	}
	return f.deployProgram(argv)
}

func (f *flow) mqttProber() mqttProber {
	return mqttProber{w: f.workload, keepAlive: pahoKeepAlive, pingTimeout: pahoPingTimeout}
}

func (f *flow) mqttTopic() string { return "probes/" + f.name }

// createSessions leaves a persistent session for each reader.
func createSessions(ctx context.Context, f *flow) error {
	filters := f.mqttTopic() + "," + f.othersTopics() + "/#"
	if err := f.createTopic(ctx, f.name, 1, map[string]string{"mqtt.filters": filters}); err != nil {
		return err
	}
	subscribe := func(open context.Context, c mqtt.Client) error {
		return awaitToken(open, c.Subscribe(f.mqttTopic(), 1, nil))
	}
	return inParallel(10, f.traffic.readers, func(reader int) error {
		return f.mqttProber().connect(f.addrs["mqtt"][0], fmt.Sprint(reader), nil, subscribe)
	})
}

func (f *flow) writeMQTT(broker int, use func(sender) error) error {
	p := f.mqttProber()
	return p.connect(f.addrs["mqtt"][broker], "writer", nil, func(open context.Context, c mqtt.Client) error {
		return use(func(messages []outgoing) error {
			var tokens []mqtt.Token
			for _, m := range messages {
				tokens = append(tokens, c.Publish(f.mqttTopic(), 1, false, m.body))
			}
			for i, token := range tokens {
				if err := awaitToken(open, token); err != nil {
					return fmt.Errorf("a message was not acknowledged: %w", err)
				}
				messages[i].acknowledged()
			}
			return nil
		})
	})
}

func (f *flow) readMQTT() error {
	p := f.mqttProber()
	for reader := range f.traffic.readers {
		handle := func(_ mqtt.Client, m mqtt.Message) {
			f.deliver(reader, m.Payload(), "")
			f.work(reader)
		}
		f.roam("mqtt", 0, func(addr string, stay func() bool) error {
			return p.connect(addr, fmt.Sprint(reader), handle, func(_ context.Context, c mqtt.Client) error {
				return idleWhile(stay, c.IsConnectionOpen)
			})
		})
	}
	return nil
}
