package sim

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/eclipse/paho.golang/packets"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
)

// exclusives has what a client can own. STOMP stands for all protocols with the semantics of JMS, whose client IDs
// guard their durable subscriptions too.
var exclusives = []exclusive{
	{kind: "exclusive queue", take: contender.takeQueue},
	{kind: "exclusive consumer", queue: true, take: contender.takeConsumer},
	{kind: "single active consumer", queue: true, take: contender.takeActiveConsumer},
	{kind: "MQTT client ID", resumes: true, take: contender.takeMQTTClientID},
	{kind: "JMS client ID", take: contender.takeJMSClientID},
	{kind: "JMS exclusive consumer", queue: true, take: contender.takeJMSConsumer},
	{kind: "Pulsar exclusive subscription", topic: true, take: contender.takeSubscription},
}

func (c contender) dial(ctx context.Context, port int) (net.Conn, error) {
	socket, err := c.r.c.Net.Dial(ctx, proberHost, c.at.addr(port))
	if err == nil {
		context.AfterFunc(ctx, func() { _ = socket.Close() })
	}
	return socket, err
}

func (c contender) declare(ctx context.Context, exclusive bool, arguments amqp.Table) (*amqp.Channel, error) {
	socket, err := c.dial(ctx, amqpPort)
	if err != nil {
		return nil, err
	}
	ch, err := openChannel(socket)
	if err != nil {
		return nil, err
	}
	_, err = ch.QueueDeclare(c.name, !exclusive, false, exclusive, false, arguments)
	return ch, err
}

func (c contender) takeQueue(ctx context.Context) (func(), error) {
	ch, err := c.declare(ctx, true, nil)
	if err != nil {
		return nil, err
	}
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	return func() { <-closed }, nil
}

func untilCancelled(deliveries <-chan amqp.Delivery) func() {
	return func() {
		for range deliveries {
		}
	}
}

func (c contender) takeConsumer(ctx context.Context) (func(), error) {
	ch, err := c.declare(ctx, false, nil)
	if err != nil {
		return nil, err
	}
	deliveries, err := ch.Consume(c.name, "", true, true, false, false, nil)
	return untilCancelled(deliveries), err
}

// takeActiveConsumer publishes until it gets a message, because nothing else shows that a consumer is active.
func (c contender) takeActiveConsumer(ctx context.Context) (func(), error) {
	ch, err := c.declare(ctx, false, amqp.Table{"x-single-active-consumer": true})
	if err != nil {
		return nil, err
	}
	deliveries, err := ch.Consume(c.name, "", true, false, false, false, nil)
	for err == nil {
		err = ch.Publish("", c.name, false, false, amqp.Publishing{})
		select {
		case _, ok := <-deliveries:
			if !ok {
				return nil, errDisconnected
			}
			return untilCancelled(deliveries), nil
		case <-time.After(second):
		}
	}
	return nil, err
}

func (c contender) takeMQTTClientID(ctx context.Context) (func(), error) {
	socket, err := c.dial(ctx, mqttPort)
	if err != nil {
		return nil, err
	}
	connect := packets.NewControlPacket(packets.CONNECT)
	connect.Content.(*packets.Connect).ClientID = c.name
	if _, err := connect.WriteTo(socket); err != nil {
		return nil, err
	}
	answer, err := packets.ReadPacket(socket)
	if err != nil {
		return nil, err
	}
	if ack, ok := answer.Content.(*packets.Connack); !ok || ack.ReasonCode != 0 {
		return nil, fmt.Errorf("the answer to CONNECT is %s", answer)
	}
	return func() { _, _ = packets.ReadPacket(socket) }, nil
}

func (c contender) takeJMSClientID(ctx context.Context) (func(), error) {
	socket, err := c.dial(ctx, stompPort)
	if err != nil {
		return nil, err
	}
	conn, err := stomp.Connect(socket, "", "", c.name)
	return func() { _, _ = conn.Next() }, err
}

// takeJMSConsumer sends a message to itself, which it does not acknowledge. A rival gets that of the owner first.
func (c contender) takeJMSConsumer(ctx context.Context) (func(), error) {
	socket, err := c.dial(ctx, stompPort)
	if err != nil {
		return nil, err
	}
	conn, err := stomp.Connect(socket, "", "", "")
	if err != nil {
		return nil, err
	}
	to := "destination:/queue/" + c.name + "\n\n"
	err = conn.Send("SUBSCRIBE\nid:1\nack:client\nactivemq.exclusive:true\n"+to, "SEND\npersistent:true\n"+to)
	if err != nil {
		return nil, err
	}
	untilClosed := func() {
		for {
			if _, err := conn.Receive(); err != nil {
				return
			}
		}
	}
	_, err = conn.Receive()
	return untilClosed, err
}

// leader returns the broker that a Pulsar client finds from the contender's.
func (c contender) leader() (api.Broker, error) {
	if b := c.at.serving(); b != nil {
		for _, t := range b.Metadata([]string{c.name}).Topics {
			if len(t.Partitions) == 0 || t.Partitions[0].Leader == api.NoBroker {
				continue
			}
			if leader := c.r.node(t.Partitions[0].Leader).serving(); leader != nil {
				return leader, nil
			}
		}
	}
	return nil, fmt.Errorf("broker %d knows no leader", c.at.ID)
}

func (c contender) takeSubscription(ctx context.Context) (func(), error) {
	b, err := c.leader()
	if err != nil {
		return nil, err
	}
	consumer, err := pulsar.Subscribe(ctx, b, pulsar.SubscribeRequest{Type: pulsar.Exclusive, Durable: true,
		Ref: pulsar.Ref{TopicPartition: api.TopicPartition{Topic: c.name}, Subscription: "s"}})
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, consumer.Close)
	return func() { _, _ = consumer.Next(ctx) }, nil
}
