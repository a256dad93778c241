package e2e

import (
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
)

func TestAMQPPublisherOutlivesSubscribersBroker(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{AMQP: true})
	p := dialConfirming(t, c, 1)
	lost, err := dialConfirming(t, c, 2).QueueDeclare("", false, false, true, false, nil)
	p.ok(err)
	unconfirmed, err := p.conn.Channel()
	p.ok(err)
	c.Crash(2)
	p.ok(unconfirmed.Publish("", lost.Name, false, false, amqp.Publishing{}))
	p.ok(unconfirmed.Close()) // waits for the message's outcome
	p.ok(p.Qos(1, 0, false))
}

func TestAMQPConsumerTimeoutClosesOnlyItsChannel(t *testing.T) {
	t.Parallel()
	p := dialConfirming(t, brokertest.Start(t, brokertest.Options{AMQP: true}), 1)
	for _, q := range []string{"consume", "get", "tx"} {
		_, err := p.QueueDeclare(q, false, false, false, false, amqp.Table{"x-consumer-timeout": 1})
		p.ok(err)
		p.send(q, "+", "a")
		slow, err := p.conn.Channel()
		p.ok(err)
		closed := slow.NotifyClose(make(chan *amqp.Error, 1))
		if q == "consume" {
			_, err = slow.Consume(q, "", false, false, false, false, nil)
		} else {
			_, _, err = slow.Get(q, false)
		}
		p.ok(err)
		p.expect(q, "a") // requeued by the timeout
		switch q {
		case "get":
			p.ok(slow.Ack(1, false))
		case "tx":
			p.ok(slow.Tx())
			if p.ok(slow.Ack(1, false)); slow.TxCommit() == nil {
				t.Fatal("committed the acknowledgement of a requeued message")
			}
		}
		_, err = p.QueuePurge(q, false) // waits for the settlements of all channels
		p.ok(err)
		select {
		case e := <-closed:
			if e == nil || e.Code != amqp.PreconditionFailed {
				t.Fatalf("%s: the channel was closed with %v", q, e)
			}
		case <-time.After(time.Minute):
			t.Fatalf("%s: the channel is still open", q)
		}
	}
}

func TestAMQPQueueKeepsOnePartition(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{AMQP: true})
	p := dialConfirming(t, c, 1)
	p.declare("declared", amqp.Table{"x-max-priority": 3})
	_, err := c.Broker(2).CreatePartitions(t.Context(), api.CreatePartitionsRequest{Name: "declared", Total: 2})
	if api.CodeOf(err) != api.CodeInvalidPartitions {
		t.Fatalf("adding a partition: %v", err)
	}
	c.CreateTopic("native", 1, 3, "queue", "true")
	p.send("native", "+", "a")
	_, err = c.Broker(1).CreatePartitions(t.Context(), api.CreatePartitionsRequest{Name: "native", Total: 2})
	p.ok(err)
}
