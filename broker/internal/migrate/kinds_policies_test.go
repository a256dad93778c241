package migrate_test

import (
	"encoding/hex"
	"fmt"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func (s *session) setTTL(queue string, ms int) {
	s.importDefinitions("/", fmt.Sprintf(
		`{"policies": [{"name": %q, "pattern": "^%s$", "definition": {"message-ttl": %d}}]}`, queue, queue, ms))
}

// exhaust requeues the first message of a quorum queue as often as the default limit allows.
func (ch channel) exhaust(queue, body string) {
	for range 21 {
		d := ch.get(queue, false)
		equal(ch.s, "body", string(d.Body), body)
		ok(ch.s, d.Reject(true))
	}
}

// writeQueuePolicies stores a quorum queue whose messages are older than its TTL, and a dead letter without a route.
func writeQueuePolicies(s *session, name string) {
	ch := s.channel("/")
	ch.declare(name, amqp.Table{"x-queue-type": "quorum"})
	ch.publish("", name, withBody("poison"))
	ok(s, s.kafka.ProduceSync(s.ctx, &kgo.Record{Topic: name, Value: []byte("from Kafka")}).FirstErr())
	s.setTTL(name, 0)
	ok(s, s.kafka.ProduceSync(s.ctx, &kgo.Record{Topic: name, Value: []byte("expired")}).FirstErr())

	arguments := amqp.Table{"x-queue-type": "quorum", "x-dead-letter-strategy": "at-least-once",
		"x-overflow": "reject-publish", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": name + "-dead"}
	ch.declare(name+"-source", arguments)
	ch.publish("", name+"-source", withBody("unrouted"))
	ok(s, ch.get(name+"-source", false).Reject(false))
	ch.declare(name+"-source", arguments)
}

func checkQueuePolicies(s *session, name string) {
	ch := s.channel("/")
	ch.declare(name+"-dead", nil)
	ch.exhaust(name, "poison")
	equal(s, "body", string(ch.get(name, true).Body), "from Kafka")
	equal(s, "messages left", ch.declare(name, amqp.Table{"x-queue-type": "quorum"}), 0)
	equal(s, "dead letter", string(ch.get(name+"-dead", true).Body), "unrouted")
}

// skippedMessages is enough for a queue to move some to pages.
const skippedMessages = 22_000

// writeSkipped has a consumer skip the backlog of a group whose own consumer is busy.
func writeSkipped(s *session, name string) {
	ch := s.channel("/")
	ch.declare(name, nil)
	headers := []kgo.RecordHeader{
		{Key: "amqp:jms", Value: try(hex.DecodeString(storedJMS)).must(s)},
		{Key: "amqp:envelope", Value: []byte{1, 0, 0, 0, 0}},
	}
	var records []*kgo.Record
	for i := range skippedMessages {
		records = append(records, &kgo.Record{Topic: name, Value: fmt.Append(nil, i), Headers: headers})
	}
	ok(s, s.kafka.ProduceSync(s.ctx, records...).FirstErr())
	ch.publish("", name, withBody(fmt.Sprint(skippedMessages)))
	ok(s, ch.Qos(1, 0, false))
	ch.consumeRange(name, false, 0, 0)
	ch.consumeRange(name, false, skippedMessages, skippedMessages)
	ok(s, ch.Close())
}

func checkSkipped(s *session, name string) {
	s.channel("/").consumeRange(name, true, 0, skippedMessages)
}

// consumeRange starts a consumer, and checks that its first messages have these numbers.
func (ch channel) consumeRange(queue string, autoAck bool, first, last int) {
	deliveries := try(ch.ConsumeWithContext(ch.s.ctx, queue, "", autoAck, false, false, false, nil)).must(ch.s)
	for i := first; i <= last; i++ {
		d := <-deliveries
		if string(d.Body) != fmt.Sprint(i) {
			ch.s.Fatalf("got message %q, want %d", d.Body, i)
		}
	}
}

func TestQueuePoliciesAcrossAnUpgrade(t *testing.T) {
	t.Parallel()
	level := feature.QueuePolicies - 1
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, AMQP: true, Tune: func(cfg *broker.Config) {
		cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: level}
	}})
	s := connectTo(t, c)
	s.eventually("the old level", func() bool { return c.Broker(1).Metadata(nil).Level == level })
	ch := s.channel("/")
	ch.declare("old", amqp.Table{"x-queue-type": "quorum"})
	ch.declare("old-unlimited", amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": -1})
	for _, body := range []string{"poison", "good"} {
		ch.publish("", "old", withBody(body))
		ch.publish("", "old-unlimited", withBody(body))
	}
	ch.exhaust("old-unlimited", "poison") // brokers cannot tell each other of a nack yet
	equal(s, "body", string(ch.get("old-unlimited", true).Body), "good")

	c.Stop(1)
	c.Restart(1, func(cfg *broker.Config) { cfg.Seams.Levels = feature.Supported() })
	s = connectTo(t, c)
	s.eventually("the new level", func() bool { return c.Broker(1).Metadata(nil).Level > level })
	equal(s, "backlog", s.channel("/").declare("old", amqp.Table{"x-queue-type": "quorum"}), 2)
	s.setTTL("old", 0)
	writeQueuePolicies(s, "policies")
	writeSkipped(s, "skipped")

	c.Crash(1)
	c.Restart(1)
	s = connectTo(t, c)
	checkQueuePolicies(s, "policies")
	checkSkipped(s, "skipped")
	ch = s.channel("/")
	ch.exhaust("old", "poison")
	for _, body := range []string{"good", "poison"} {
		equal(s, "body", string(ch.get("old", true).Body), body)
	}
}
