package amqpstreams

import (
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
)

func TestMemoryLimitOfNonDurableQueues(t *testing.T) {
	t.Parallel()
	const poolMiB = 32
	s := suite{T: t, c: brokertest.Start(t, brokertest.Options{AMQP: true, Tune: func(cfg *broker.Config) {
		cfg.Memory.LimitBytes = 8 * poolMiB << 20
	}})}
	ch, body := s.channel(), strings.Repeat("a", 1<<20)
	s.ok(ch.QueueDeclare("full", false, false, false, false, nil))
	confirmed := 0
	for range poolMiB {
		acked := s.publish("", "full", body)
		if !acked {
			break
		}
		confirmed++
	}
	if confirmed == 0 || confirmed == poolMiB {
		t.Fatalf("%d messages were confirmed", confirmed)
	}

	// Without confirms, the message is dropped and the channel stays open.
	s.must(ch.Publish("", "full", false, false, amqp.Publishing{Body: []byte(body)}))
	kept, err := ch.QueuePurge("full", false)
	s.must(err)
	if kept != confirmed {
		t.Errorf("the queue had %d messages, but %d were confirmed", kept, confirmed)
	}
	s.send("", "full", body)
}

// The deletion waits for a dead letter. It delays the other channels of its connection, and drops nothing.
func TestWaitingDeletion(t *testing.T) {
	t.Parallel()
	s := suite{T: t, c: brokertest.Start(t, brokertest.Options{AMQP: true})}
	s.must(s.declare("target", "x-max-length", 1, "x-overflow", "reject-publish"))
	s.must(s.declare("source", deadLetterExchange, "", "x-dead-letter-routing-key", "target"))
	s.send("", "target", "filler")
	s.send("", "source", "dead")
	s.reject("source")

	conn, separate := s.connection(), s.channel()
	deleting, err := conn.Channel()
	s.must(err)
	sibling, err := conn.Channel()
	s.must(err)
	closed := deleting.NotifyClose(make(chan *amqp.Error, 1))
	s.ok(deleting.QueueDelete("source", false, false, true))
	s.must(separate.Qos(1, 0, false))
	if deleting.IsClosed() {
		t.Error("the deletion has ended before another connection got its answer")
	}
	s.must(sibling.Qos(1, 0, false))
	if !deleting.IsClosed() {
		t.Fatal("another channel got its answer before the deletion was refused")
	}
	s.refused(<-closed, amqp.PreconditionFailed, "1 dead letters")

	s.consume("target", 2).expect("filler", "dead")
	s.ok(sibling.QueueDelete("source", false, false, false))
}
