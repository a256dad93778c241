package migrate_test

import (
	"encoding/hex"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// storedJMS holds the JMS fields of a message of the group "g".
const storedJMS = "00000000000000010000000000000000000000000000000000000001" +
	"00000001670000000000000000000000000000000000000000"

// writeSelectors stores a JMS message, and a binding that selects its dead letter.
func writeSelectors(s *session, name string) {
	ch := s.channel("/")
	ch.declare(name, amqp.Table{"x-dead-letter-exchange": "amq.topic", "x-dead-letter-routing-key": name})
	ch.declare(name+"-selected", nil)
	ok(s, ch.QueueBind(name+"-selected", name, "amq.topic", false, amqp.Table{"x-flotilla-selector": "JMSXGroupID = 'g'"}))
	ok(s, s.kafka.ProduceSync(s.ctx, &kgo.Record{Topic: name, Value: []byte("grouped"), Headers: []kgo.RecordHeader{
		{Key: "amqp:jms", Value: try(hex.DecodeString(storedJMS)).must(s)},
		{Key: "amqp:envelope", Value: []byte{1, 0, 0, 0, 0}},
	}}).FirstErr())
}

func checkSelectors(s *session, name string) {
	ch := s.channel("/")
	ch.publish("amq.topic", name, withBody("no group"))
	ok(s, ch.get(name, false).Reject(false))
	equal(s, "selected message", string(ch.get(name+"-selected", true).Body), "grouped")
}

func TestSelectorsSurviveACrash(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, AMQP: true})
	s := connectTo(t, c)
	s.eventually("the feature level", func() bool { return c.Broker(1).Metadata(nil).Level >= feature.JMS })
	writeSelectors(s, "selectors")
	c.Crash(1)
	c.Restart(1)
	checkSelectors(connectTo(t, c), "selectors")
}
