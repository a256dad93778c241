package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	amqp10 "github.com/Azure/go-amqp"
	mqtt "github.com/eclipse/paho.mqtt.golang"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/openwire"
)

// viaAMQP binds a durable and an exclusive queue to an exchange that is deleted with its last binding.
func (v visit) viaAMQP(ctx context.Context) error {
	return (&amqpClient{w: v.workload}).do(ctx, func(ch *amqp.Channel) error {
		exclusive, expiry := v.id+"-exclusive", amqp.Table{"x-expires": 10_000}
		if v.ordinary { // an event can hold the visit up for longer
			expiry = nil
		}
		_, durableErr := ch.QueueDeclare(v.id, true, false, false, false, expiry)
		_, exclusiveErr := ch.QueueDeclare(exclusive, false, false, true, false, nil)
		err := errors.Join(durableErr, exclusiveErr, ch.ExchangeDeclare(v.id, "topic", true, true, false, false, nil),
			ch.QueueBind(v.id, v.id, v.id, false, nil), ch.QueueBind(exclusive, "#", v.id, false, nil),
			ch.QueueBind(exclusive, v.id+".*", "amq.topic", false, nil),
			ch.PublishWithContext(ctx, v.id, v.id, false, false, amqp.Publishing{Body: []byte(v.id)}))
		if err != nil {
			return err
		}
		for _, queue := range []string{v.id, exclusive} {
			deliveries, err := ch.Consume(queue, queue, false, false, false, false, nil)
			if err != nil {
				return err
			}
			d := <-deliveries
			if err := v.expect(string(d.Body)); err != nil {
				return err
			}
		}
		if !v.abandons {
			_, err = ch.QueueDelete(v.id, false, false, false)
		}
		return err
	})
}

// fillRoutingHistory makes the 1 MiB of changes to bindings that brokers remember. Visits would need half an hour.
func fillRoutingHistory(ctx context.Context, w *workload) error {
	const queue, argumentBytes = "filler", 3000
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	c, arguments := &amqpClient{w: w}, amqp.Table{"filler": strings.Repeat("x", argumentBytes)}
	return c.do(ctx, func(ch *amqp.Channel) error {
		defer c.close()
		_, err := ch.QueueDeclare(queue, false, false, true, false, nil)
		for i := 0; err == nil && 2*i*argumentBytes < mebibyte; i++ {
			key := fmt.Sprint(i)
			err = errors.Join(ch.QueueBind(queue, key, "amq.direct", false, arguments),
				ch.QueueUnbind(queue, key, "amq.direct", arguments))
		}
		return err
	})
}

// viaAMQP10 uses a temporary queue.
func (v visit) viaAMQP10(ctx context.Context) error {
	return withAMQP10(ctx, v.workload, func(s *amqp10.Session) error {
		r, err := s.NewReceiver(ctx, "", &amqp10.ReceiverOptions{DynamicAddress: true, Name: v.id})
		if err != nil {
			return err
		}
		sender, err := s.NewSender(ctx, r.Address(), nil)
		if err != nil {
			return err
		}
		if err := sender.Send(ctx, amqp10.NewMessage([]byte(v.id)), nil); err != nil {
			return err
		}
		m, err := r.Receive(ctx, nil)
		if err != nil || v.abandons {
			return err
		}
		return errors.Join(v.expect(string(m.GetData())), r.AcceptMessage(ctx, m), r.Close(ctx))
	})
}

// viaSTOMP subscribes to a topic with a selector. It abandons the subscription with an open transaction.
func (v visit) viaSTOMP(ctx context.Context) error {
	c := &stompClient{w: v.workload, id: v.id}
	return c.do(ctx, func() error {
		defer func() { _ = c.socket.Close() }()
		to, inTransaction := "\ndestination:/topic/"+v.id, "\ntransaction:"+v.id+"\n\n"
		err := c.Request("SUBSCRIBE\nid:s\nack:client\nselector:visitor = '"+v.id+"'"+to+"\n\n",
			"SEND\nvisitor:"+v.id+to+"\n\n"+v.id)
		if err != nil {
			return err
		}
		m, err := c.Receive()
		if err != nil {
			return err
		}
		frames := []string{"BEGIN" + inTransaction, "ACK\nid:" + m.Header("ack") + inTransaction}
		if !v.abandons {
			frames = append(frames, "COMMIT"+inTransaction, "UNSUBSCRIBE\nid:s\n\n")
		}
		return errors.Join(v.expect(m.Body), c.Request(frames...))
	})
}

// viaOpenWire uses a durable queue in transactions.
func (v visit) viaOpenWire(ctx context.Context) error {
	c, err := dialOpenWire(ctx, v.workload)
	if err != nil {
		return err
	}
	to := openwire.Queue(v.id)
	err = c.Call(openwire.Subscribe(to, ""), openwire.Begin(), openwire.Send(to, v.id), openwire.Commit())
	if err != nil {
		return err
	}
	m, err := c.Receive()
	if err != nil {
		return err
	}
	err = c.Call(openwire.Begin(), openwire.Acknowledge(m))
	if !v.abandons {
		err = errors.Join(err, c.Call(openwire.Commit()), c.Disconnect())
	}
	_ = c.Close()
	return errors.Join(err, v.expect(m.Body), v.admin.DeleteTopic(ctx, v.id))
}

// viaMQTT has a will, and sets and clears a retained message. It abandons a persistent session.
func (v visit) viaMQTT(ctx context.Context) error {
	topic, received := "visits/"+v.id, make(chan string, 1)
	d := newMQTTDevice(v.workload, v.id)
	d.options.SetCleanSession(!v.abandons).SetWill(topic, "gone", 1, false)
	d.options.SetDefaultPublishHandler(func(_ mqtt.Client, m mqtt.Message) {
		select {
		case received <- string(m.Payload()):
		default:
		}
	})
	if err := d.connect(ctx); err != nil {
		return err
	}
	err := errors.Join(awaitToken(ctx, d.client.Subscribe(topic+"/#", 2, nil)),
		awaitToken(ctx, d.client.Publish(topic, 2, true, v.id)))
	if err != nil {
		return err
	}
	select {
	case body := <-received:
		return errors.Join(v.expect(body), awaitToken(ctx, d.client.Publish(topic, 1, true, "")))
	case <-ctx.Done():
		return ctx.Err()
	}
}
