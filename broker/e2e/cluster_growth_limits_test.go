package e2e

import (
	"maps"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/client"
)

func testGrowthRefusals(s growthSuite) {
	const conflict = "partitions.auto.max cannot be combined with "
	s.must(s.create("grows", 1, eager()))
	for key, value := range (growthSettings{"cleanup.policy": "compact,delete", "key.index": "true", "queue.order": "key",
		"queue.dedup.ms": "1000", "mqtt.filters": "a/#"}) {
		set := growthSettings{key: value}
		s.has(s.alter("grows", set), conflict)
		s.must(s.create(key, 1, set))
		s.has(s.alter(key, eager()), conflict)
		maps.Copy(set, eager())
		for _, dry := range []bool{false, true} {
			_, err := s.b.CreateTopic(s.ctx, api.CreateTopicRequest{Name: "both", Settings: set, ValidateOnly: dry})
			s.has(err, conflict)
		}
	}
	s.has(s.alter("grows", growthSettings{"partitions.auto.max": "10001"}), "from 0 to 10000")
	s.has(s.create("mqtt", 1, eager()), conflict)
	s.has(s.b.AlterBroker(s.ctx,
		api.AlterBrokerRequest{Broker: api.NoBroker, Set: growthSettings{"log.cleanup.policy": "compact"}}), conflict)
	s.has(s.subscribe("in-order", "grows", "key"), conflict)

	s.ok(s.b.CreateTopic(s.ctx, api.CreateTopicRequest{Name: "Kinesis", Partitions: 1, Stream: api.StreamOnDemand}))
	s.must(s.create("queue.order-subscribed", 1, nil))
	s.must(s.subscribe("in-order", "queue.order-subscribed", "key"))
	s.must(s.create("Pulsar", 1, nil))
	s.subscribePulsar(at("Pulsar", 0), pulsar.Shared)
	s.must(s.create("Key_Shared", 2, nil))
	s.subscribePulsar(at("Key_Shared", 0), pulsar.KeyShared)
	conn, err := amqp.DialTLS_ExternalAuth("amqps://"+s.b.Addr("amqp"), s.operator.Clone())
	s.must(err)
	defer conn.Close()
	ch, err := conn.Channel()
	s.must(err)
	s.ok(ch.QueueDeclare("AMQP", true, false, false, false, amqp.Table{"x-max-length": 9}))
	for topic, reason := range (growthSettings{"Kinesis": "a Kinesis", "queue.order-subscribed": "queue.order=key of",
		"Pulsar": "a non-partitioned", "Key_Shared": "the Key_Shared", "AMQP": "an AMQP queue"}) {
		s.has(s.alter(topic, eager()), conflict+reason)
	}
	s.must(s.alter("grows", growthSettings{"queue": "true"}))
	_, err = ch.QueueDeclare("grows", true, false, false, false, amqp.Table{"x-max-priority": 9})
	s.has(err, "it needs one partition")
}

// awaitHot writes one key to partition 0 until a check of that partition's load succeeds.
func (s growthSuite) awaitHot(a *client.Admin, stored, key string, ok func(client.PartitionLoad) bool) {
	s.Helper()
	s.await("a hot partition", func() bool {
		s.append(at(stored, 0), []byte(key))
		got, err := a.DescribeLoad(s.ctx, tenancy.Local(stored))
		s.must(err)
		return got[0].Hot && ok(got[0])
	})
}

func testTenant(s growthSuite) {
	made, err := s.connect(s.operator).Admin().CreateTenant(s.ctx,
		client.TenantSpec{Name: "acme", Admin: "ada", Password: "password", Limits: client.TenantResources{Partitions: 3}})
	s.must(err)
	ada, stored := s.connect(s.certify("ada@"+made.Key)).Admin(), tenancy.Key(made.Key).Prefix()+"keyed"
	s.ok(ada.CreateTopic(s.ctx, client.TopicSpec{Name: "keyed", Partitions: 2, Settings: eager()}))
	s.growTo(stored, 3)
	s.awaitHot(ada, stored, "own",
		func(p client.PartitionLoad) bool { return len(p.Keys) == 1 && p.Keys[0].Text == `"own"` })
	if topics, err := ada.ListHotTopics(s.ctx); err == nil {
		s.Errorf("a tenant has listed %v", topics)
	}
}

func testHotKeys(s growthSuite) {
	const key = "<i>secret\xff"
	s.must(s.create("keyed", 1, eager()))
	s.must(s.create("skewed", 2, eager()))
	s.must(s.create("even", 1, eager()))
	s.await("two steps of a topic without hot keys", func() bool {
		s.append(at("keyed", 0), []byte(key))
		s.append(at("skewed", 0), nil)
		for p := range s.partitions("even") {
			s.append(at("even", p), nil)
		}
		return s.partitions("even") == 4
	})
	if s.partitions("keyed") != 1 || s.partitions("skewed") != 2 {
		s.Error("a hot key or a pinned producer has caused growth")
	}
	operator := s.connect(s.operator).Admin()
	s.awaitHot(operator, "keyed", key, func(p client.PartitionLoad) bool {
		topics, err := operator.ListHotTopics(s.ctx)
		s.must(err)
		return len(p.Keys) == 1 && p.Keys[0].Share == 1 && strings.Contains(strings.Join(topics, " "), "keyed") &&
			strings.Contains(s.get(s.operator, "console", "/topic?name=keyed"), `&#34;&lt;i&gt;secret\xff&#34;</code> 100%`)
	})

	s.must(s.b.CreateACLs(s.ctx, []api.ACL{{Type: api.ResourceTopic, Name: "keyed", Pattern: api.PatternLiteral,
		Principal: "User:viewer", Host: "*", Operation: api.OpDescribe, Permission: api.Allow}})[0])
	viewer := s.certify("viewer")
	s.awaitHot(s.connect(viewer).Admin(), "keyed", key, func(p client.PartitionLoad) bool {
		page := s.get(viewer, "console", "/topic?name=keyed")
		if len(p.Keys) > 0 || p.KeysError == "" || strings.Contains(page, "secret") {
			s.Errorf("a user who may not read sees keys: %+v", p)
		}
		return strings.Contains(page, "Hot partitions")
	})
}
