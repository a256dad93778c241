package main

// Queues and sessions share logs and budgets. These neighbours and logs let one of them pay for the others.

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	mqtt "github.com/eclipse/paho.mqtt.golang"
	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	fanOutQueues = 20
	delayMaxMs   = 3000
	// othersMessages precede each part of a session's history.
	othersMessages = 20_000
)

var (
	// fanOutDriver copies each message to further queues, which nobody reads.
	fanOutDriver = exchangeDriver("fanout", nil, fanOutQueues, nil)
	// delayDriver gives each message a random delay.
	delayDriver = exchangeDriver("x-delayed-message", amqp.Table{"x-delayed-type": "fanout"}, 1,
		func() amqp.Table { return amqp.Table{"x-delay": rand.Int64N(delayMaxMs)} })

	// crowdedLog has mostly messages for other MQTT sessions.
	crowdedLog = logShape{between: (*flow).writeForOthers}
	// unsettledLog begins with an unsettled message, behind which are settled ones beyond the retention.
	unsettledLog = logShape{settings: map[string]string{"retention.bytes": fmt.Sprint(segmentBytesMin)},
		shortSegments: true, before: (*flow).settleAllButOne}
)

// exchangeDriver is amqpDriver with an exchange, to which a number of queues are bound. headers may be nil.
func exchangeDriver(kind string, arguments amqp.Table, queues int, headers func() amqp.Table) driver {
	d := amqpDriver
	d.create = func(_ context.Context, f *flow) error {
		return f.amqpProber().connect(f.addrs["amqp"][0], func(ch *amqp.Channel) error {
			errs := []error{ch.ExchangeDeclare(f.name, kind, true, false, false, false, arguments)}
			for i := range queues {
				name := f.name
				if i > 0 {
					name = f.amqpProber().queue(i)
				}
				_, err := ch.QueueDeclare(name, true, false, false, false, nil)
				errs = append(errs, err, ch.QueueBind(name, "", f.name, false, nil))
			}
			return errors.Join(errs...)
		})
	}
	d.write = func(f *flow, broker int, use func(sender) error) error {
		return f.writeToExchange(broker, f.name, headers, use)
	}
	return d
}

func (f *flow) othersTopics() string { return "probes/others/" + f.name }

func (f *flow) writeForOthers() error {
	p := f.mqttProber()
	return p.connect(f.addrs["mqtt"][0], "others", nil, func(open context.Context, c mqtt.Client) (err error) {
		for n := 1; n <= othersMessages && err == nil; n++ {
			token := c.Publish(fmt.Sprint(f.othersTopics(), "/", n), 1, false, padded(fillerLabel, n, 100))
			if n%sendMessages == 0 {
				err = awaitToken(open, token)
			}
		}
		return err
	})
}

// settleAllButOne leaves the first of the fillers in the queue.
func (f *flow) settleAllButOne() error {
	if err := f.writeFillers(); err != nil {
		return err
	}
	return f.amqpProber().connect(f.addrs["amqp"][0], func(ch *amqp.Channel) error {
		for n := 0; ; n++ {
			d, found, err := ch.Get(f.name, false)
			if err == nil && found && n > 0 {
				err = d.Ack(false)
			}
			if err != nil || !found {
				return err
			}
		}
	})
}
