package migrate_test

import (
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/proto/feature"
)

var streamArguments = amqp.Table{"x-queue-type": "stream"}

// writeAMQPStream stores a stream that has created its topic.
func writeAMQPStream(s *session, name string) {
	ch := s.channel("/")
	ch.declare(name, streamArguments)
	ch.publish("", name, withBody("kept"))
}

// checkAMQPStream also checks that the stream still owns its topic.
func checkAMQPStream(s *session, name string) {
	ch := s.channel("/")
	equal(s, "messages", ch.declare(name, streamArguments), 1)
	ok(s, ch.Qos(1, 0, false))
	from := amqp.Table{"x-stream-offset": "first"}
	d := <-try(ch.ConsumeWithContext(s.ctx, name, "", false, false, false, false, from)).must(s)
	equal(s, "body", string(d.Body), "kept")
	try(ch.QueueDelete(name, false, false, false)).must(s)
	equal(s, "messages of a new stream", ch.declare(name, streamArguments), 0)
}

func TestAMQPStreamsAcrossAnUpgrade(t *testing.T) {
	t.Parallel()
	level := feature.TopicQueues - 1
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, AMQP: true, Tune: func(cfg *broker.Config) {
		cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: level}
	}})
	s := connectTo(t, c)
	s.eventually("the old level", func() bool { return c.Broker(1).Metadata(nil).Level == level })
	c.CreateTopic("plain", 1, 1)
	c.CreateTopic("wide", 2, 1, "queue", "true")
	for name, arguments := range map[string]amqp.Table{"new": streamArguments, "plain": streamArguments, "wide": nil} {
		_, err := s.channel("/").QueueDeclare(name, true, false, false, false, arguments)
		if err == nil || !strings.Contains(err.Error(), "needs feature level") {
			t.Errorf("declaring %s: %v", name, err)
		}
	}
	_, err := s.channel("/").QueueDeclarePassive("plain", true, false, false, false, nil)
	if err == nil || !strings.Contains(err.Error(), "NOT_FOUND") {
		t.Errorf("a plain topic at the old level: %v", err)
	}

	c.Stop(1)
	c.Restart(1, func(cfg *broker.Config) { cfg.Seams.Levels = feature.Supported() })
	s = connectTo(t, c)
	s.eventually("the new level", func() bool { return c.Broker(1).Metadata(nil).Level > level })
	writeAMQPStream(s, "new")
	c.Crash(1)
	c.Restart(1)
	checkAMQPStream(connectTo(t, c), "new")
}
