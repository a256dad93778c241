package amqpstreams

import (
	"fmt"
	"maps"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

const queueType = "x-queue-type"

// setPolicy gives one queue a policy, or deletes it if the definition is nil.
func (s suite) setPolicy(queue string, definition mq.Table) {
	s.Helper()
	s.ok(s.topology.AlterPolicy(s.Context(), mq.AlterPolicy{Delete: definition == nil, Policy: mq.Policy{
		Name: mq.Name{VHost: "/", Name: queue}, Pattern: "^" + queue + "$", Definition: definition,
	}}))
}

// listed returns a queue if it has an entry in the registry.
func (s suite) listed(name string) *mq.Queue {
	s.Helper()
	d, err := s.topology.DescribeTopology(s.Context(), mq.Scope{VHost: "/"})
	s.must(err)
	for _, q := range d.Queues {
		if q.Name.Name == name {
			return &q
		}
	}
	return nil
}

func testDeclaration(s suite) {
	for key, value := range table("x-max-age", "7d", "x-expires", 1, "x-max-length", 1, "x-initial-cluster-size", 0,
		"x-stream-max-segment-size-bytes", int64(4e9)) {
		s.refused(s.declare("log", queueType, "stream", key, value), amqp.PreconditionFailed, key)
	}
	_, err := s.channel().QueueDeclare("log", false, false, false, false, table(queueType, "stream"))
	s.refused(err, amqp.PreconditionFailed, "non-durable")

	arguments := []any{queueType, "stream", "x-max-age", "2h", "x-stream-max-segment-size-bytes", 1000}
	s.must(s.declare("log", arguments...))
	s.must(s.declare("log", arguments...))
	s.refused(s.declare("log", queueType, "stream"), amqp.PreconditionFailed, "x-max-age")
	s.refused(s.declare("log"), amqp.PreconditionFailed, "--as-queue")
	for key, want := range map[string]string{
		"retention.ms": "7200000", "retention.bytes": "-1", "segment.bytes": "65536", "queue": "",
	} {
		s.awaitSetting("log", key, want)
	}

	s.setPolicy("log", mq.Table{"max-length-bytes": 5, "overflow": "reject-publish"})
	if got := s.listed("log").Policy; got != "" {
		s.Errorf("the stream has the policy %q, which is for queues", got)
	}
	s.setPolicy("log", mq.Table{"max-age": "1D", "max-length-bytes": 1 << 20})
	s.awaitSetting("log", "retention.ms", "86400000")
	s.awaitSetting("log", "retention.bytes", "1048576")
	s.setPolicy("log", nil)
	s.awaitSetting("log", "retention.ms", "7200000")

	s.ok(s.channel().QueueDelete("log", false, false, false))
	if s.topic("log") != nil {
		s.Error("the topic of a deleted stream exists")
	}
	s.must(s.declare("log"))
	s.refused(s.declare("log", queueType, "stream"), amqp.PreconditionFailed, queueType)
}

func testPlainTopic(s suite) {
	s.c.CreateTopic("plain", 2, 3)
	s.c.Produce("plain", 1, "a", "b")
	before, ch := s.topic("plain"), s.channel()
	if q, err := ch.QueueDeclarePassive("plain", true, false, false, false, nil); err != nil || q.Messages != 2 {
		s.Fatalf("passive declaration: %+v, %v", q, err)
	}
	s.refused(s.declare("plain"), amqp.PreconditionFailed, "flotilla queue subscribe plain NAME --as-queue")
	s.setPolicy("plain", mq.Table{"max-age": "1s"})
	for name, use := range map[string]func(){
		"nothing":  func() {},
		"volatile": func() { s.ok(ch.QueueDeclare("plain", false, false, false, false, nil)) },
		"declared": func() { s.must(s.declare("plain", queueType, "stream", "x-max-age", "1s")) },
		"bound":    func() { s.must(ch.QueueBind("plain", "k", "amq.direct", false, nil)) },
	} {
		use()
		if q := s.listed("plain"); q != nil && q.Stream {
			if q.Settings.RetentionMs != nil {
				s.Errorf("%s: a policy trims the topic", name)
			}
			_, err := s.channel().QueueDeclare("plain", false, false, false, false, nil)
			s.refused(err, amqp.PreconditionFailed, queueType)
		} else if name == "declared" || name == "bound" {
			s.Errorf("%s: the entry is %+v", name, q)
		}
		s.ok(ch.QueueDelete("plain", false, false, false))
		if now := s.topic("plain"); now == nil || !maps.Equal(now.Settings, before.Settings) || s.listed("plain") != nil {
			s.Fatalf("%s: after the deletion, the topic is %+v and the entry %+v", name, now, s.listed("plain"))
		}
	}
	s.c.CreateTopic("manual", 2, 3, "key.index", "true", "key.index.partitioner", "manual")
	s.refused(ch.QueueBind("manual", "k", "amq.direct", false, nil), amqp.PreconditionFailed, "manual, so AMQP")
}

func testPartitionedQueue(s suite) {
	grow := func(name string) error {
		_, err := s.c.Broker(2).CreatePartitions(s.Context(), api.CreatePartitionsRequest{Name: name, Total: 2})
		return err
	}
	s.c.CreateTopic("wide", 2, 3, "queue", "true")
	for key, value := range table("x-single-active-consumer", true, "x-max-priority", 3, "x-max-length", 1,
		"x-max-length-bytes", 1) {
		s.refused(s.declare("wide", key, value), amqp.PreconditionFailed, "needs one partition")
	}
	s.setPolicy("wide", mq.Table{"max-length": 1, "message-ttl": 5000})
	s.ok(s.channel().QueueDeclarePassive("wide", true, false, false, false, nil))
	s.must(s.declare("wide"))
	if set := s.listed("wide").Settings; set.MaxLength != mq.Unlimited || set.MessageTTL <= 0 {
		s.Errorf("settings %+v", set)
	}

	s.must(s.declare("narrow"))
	s.setPolicy("narrow", mq.Table{"max-length": 1})
	if err := grow("narrow"); api.CodeOf(err) != api.CodeInvalidPartitions {
		s.Errorf("a queue with a length limit grows: %v", err)
	}
	s.setPolicy("narrow", nil)
	s.must(grow("narrow"))

	s.c.CreateTopic("native", 1, 3, "queue", "true")
	s.setPolicy("native", mq.Table{"max-length": 1})
	s.ok(s.channel().QueueDeclarePassive("native", true, false, false, false, nil))
	s.must(grow("native"))
	s.c.Eventually("the limit of an undeclared queue ends with its growth", func() error {
		if limit := s.listed("native").Settings.MaxLength; limit != mq.Unlimited {
			return fmt.Errorf("limit %d", limit)
		}
		return nil
	})
}
