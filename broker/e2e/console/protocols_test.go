package console

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
)

func init() {
	cases["MQTT sessions"] = testMQTTSessionPages
	cases["MQTT retained messages"] = testRetainedPage
	cases["Pulsar subscriptions"] = testPulsarPages
	cases["Kinesis shards"] = testKinesisPages
}

// wantStatus fails the test unless a page has the status.
func (u user) wantStatus(path string, want int) {
	u.s.Helper()
	if status, page := u.get(path); status != want {
		u.s.Errorf("%s as %s: status %d, want %d:\n%s", path, u.principal, status, want, page)
	}
}

// publishOverMQTT stores a message for each topic, with the payload that is given.
func (s suite) publishOverMQTT(retain bool, payload string, topics ...string) {
	s.Helper()
	session, err := mqtt.Connect(s.Context(), s.b,
		mqtt.ConnectRequest{ClientID: "publisher-of-" + topics[0], CleanStart: true, Wake: func() {}, Yield: func() {}})
	s.must(err)
	defer session.Close(mqtt.Disconnect{})
	stored := make(chan error, len(topics))
	for _, topic := range topics {
		session.Publish(&mqtt.Message{Topic: topic, Payload: []byte(payload), QoS: 1, Retain: retain}, 0,
			func(err error) { stored <- err })
	}
	for range topics {
		s.must(<-stored)
	}
}

func testMQTTSessionPages(s suite) {
	const id = "-meter <b>evil</b> " // it looks like a flag, and ends in a blank
	session, err := mqtt.Connect(s.Context(), s.b, mqtt.ConnectRequest{ClientID: id, Expiry: 7200, WillDelay: 3600,
		Will: &mqtt.Message{Topic: "meters-gone", Payload: []byte("last words")}, Wake: func() {}, Yield: func() {}})
	s.must(err)
	errs, err := session.Subscribe(s.Context(), []mqtt.Subscription{{Filter: "meters/+/state", QoS: 1, NoLocal: true}})
	s.must(err)
	s.must(errs[0])
	root, path := s.root(), "/mqtt/session?client="+url.QueryEscape(id)
	root.shows("/mqtt?prefix=-meter", id, ">connected<", "2 h after a disconnect")
	session.Close(mqtt.Disconnect{})
	root.shows(path, "offline for")
	s.publishOverMQTT(false, "on", "meters/1/state", "meters/1/other", "meters/2/state")
	root.shows(path, "meters/+/state", "no local", "meters-gone", "after a delay of 1 h", "!last words",
		`>mqtt</a></th><td class="n">2</td>`, "flotilla mqtt session -- '-meter")
	d, err := s.admin.DescribeMQTTSession(s.Context(), id)
	s.must(err)
	if d.Connected || len(d.Filters) != 1 || d.Will == nil || d.Will.DelayMs != 3_600_000 || len(d.Backlogs) == 0 {
		s.Errorf("the client gets %+v", d)
	}

	s.user("meters-nobody").wantStatus(path, http.StatusForbidden)
	s.tenant("meters").wantStatus(path, http.StatusNotFound)
	viewer := s.user("meters-viewer", allow(api.OpDescribe, api.ResourceCluster, api.ClusterName))
	viewer.shows(path, "meters/+/state", "may read further topics", "!kind=mqtt-session")
	if status, page := viewer.post("delete-mqtt-session", "client", id); status != http.StatusForbidden {
		s.Errorf("a deletion without Alter: status %d:\n%s", status, page)
	}

	root.shows(preview("delete-mqtt-session", "client", id), "with 1 stored subscription and", "will is published")
	root.does("delete-mqtt-session", "client", id)
	root.wantStatus(path, http.StatusNotFound)
	s.audited("DeleteMQTTSessions", "-meter")
}

func testRetainedPage(s suite) {
	var many []string
	for i := range mqtt.RetainedPerCall + 1 {
		many = append(many, fmt.Sprintf("kept/many/%03d", i))
	}
	s.publishOverMQTT(true, "x", many...)
	s.publishOverMQTT(true, "<b>evil</b>", "kept/open/lamp")
	s.publishOverMQTT(true, "combination", "kept/safe")
	root, all := s.root(), "/mqtt/retained?filter=kept%2F%23"
	root.shows(all, "kept/many/099", "!kept/many/100", "after=kept%2Fmany%2F099")
	root.shows(all+"&after=kept%2Fmany%2F099", "kept/many/100", "<b>evil</b>", "combination", "First page", `!rel="next"`)
	root.wantStatus("/mqtt/retained?filter=a%23b", http.StatusBadRequest)
	var listed []string
	for m, err := range s.admin.MQTTRetained(s.Context(), "kept/many/#") {
		s.must(err)
		listed = append(listed, m.Topic)
	}
	if !slices.Equal(listed, many) {
		s.Errorf("the client lists %q", listed)
	}

	reader := s.user("kept-reader", allow(api.OpRead, api.ResourceMQTTTopic, "kept/open/#"))
	reader.shows("/mqtt/retained", "kept/open/lamp", "!kept/safe", "!kept%2Fmany", "!combination")
	s.user("kept-nobody").wantStatus("/mqtt/retained", http.StatusForbidden)
	s.tenant("kept").shows("/mqtt/retained", "No retained message", "!kept/")
	if status, page := reader.post("delete-retained", "topic", "kept/open/lamp"); status != http.StatusForbidden {
		s.Errorf("a deletion without Write: status %d:\n%s", status, page)
	}

	root.shows(preview("delete-retained", "topic", "kept/#"), "This cannot be done.", "wildcard")
	root.shows(preview("delete-retained", "topic", "kept/safe"), "combination", "flotilla mqtt delete-retained kept/safe")
	s.user("kept-writer", allow(api.OpWrite, api.ResourceMQTTTopic, "kept/safe")).does("delete-retained",
		"topic", "kept/safe")
	root.shows("/mqtt/retained?filter=kept%2Fsafe", "No retained message")
	s.audited("DeleteMQTTRetained", "kept-writer", "kept/safe")
	if deleted, err := s.admin.DeleteMQTTRetained(s.Context(), "kept/safe"); deleted || err != nil {
		s.Errorf("a second deletion: %v, %v", deleted, err)
	}
}

func testPulsarPages(s suite) {
	const topic, name = "pulsar.retail.eu.carts", "persistent://retail/eu/carts"
	s.c.CreateTopic(topic, 2, 1)
	s.ok(s.b.AlterTopic(s.Context(), api.AlterTopicRequest{Name: topic, Objects: []api.ObjectWrite{
		{Kind: "pulsar.topic", Value: []byte(`{"partitioned":true,"message_ttl_in_seconds":7200}`)}}}))
	for p := range int32(2) {
		s.c.Produce(topic, p, "a", "b", "c")
		consumer, err := pulsar.Subscribe(s.Context(), s.b, pulsar.SubscribeRequest{Type: pulsar.Failover, Durable: true,
			Ref:    pulsar.Ref{TopicPartition: api.TopicPartition{Topic: topic, Partition: p}, Subscription: "checkout"},
			Start:  pulsar.Position{Entry: pulsar.Earliest},
			Client: pulsar.Client{Name: "<b>evil</b>", Address: "10.1.2.3:4"}})
		s.must(err)
		s.Cleanup(consumer.Close)
	}
	const row = `<td class="wide">Failover</td><td class="n wide">1</td><td class="n">6</td>`
	root := s.root()
	root.shows("/pulsar?namespace=retail%2Feu", name, row, "kind=pulsar-subscription", "!persistent://public")
	root.shows("/pulsar?topic="+topic, name, row, "<b>evil</b>", "10.1.2.3:4", "Message TTL", "2 h")
	list, err := s.admin.ListPulsarSubscriptions(s.Context(), topic)
	if err != nil || len(list) != 1 || list[0].Type != "Failover" || list[0].Backlog != 6 || list[0].Consumers != 1 {
		s.Errorf("the client gets %+v, %v", list, err)
	}

	s.user("carts-viewer", allow(api.OpDescribe, api.ResourceTopic, topic)).shows("/pulsar?topic="+topic, row,
		"!Message TTL")
	s.user("carts-nobody").shows("/pulsar", "!retail")
	s.tenant("carts").shows("/pulsar", "!retail")
}

func testKinesisPages(s suite) {
	const name = "shards-clicks"
	s.must(streams.Create(s.Context(), s.b, streams.CreateRequest{Name: name, Shards: 1}))
	s.c.CreateTopic("shards-plain", 1, 1)
	s.c.Produce(name, 0, "click")
	s.ok(s.b.AlterTopic(s.Context(), api.AlterTopicRequest{Name: name,
		Objects: []api.ObjectWrite{{Kind: streams.ConsumerKind, Name: "fan-out", Value: []byte("{}")}}}))
	stream, err := streams.Describe(s.Context(), s.b, name)
	s.must(err)
	s.must(streams.Split(s.Context(), s.b, name, 0, stream.Shards[0].Middle()))

	const lastKey = "340282366920938463463374607431768211455"
	end := streams.SequenceNumber(stream.CreatedMs, 0, 2)
	root := s.root()
	root.shows("/kinesis?stream="+name, "2 open shards", "1 closed shard<", "<div>shardId-000000000000</div>", "50.0%",
		lastKey, end, "fan-out", "kind=kinesis-consumer")
	root.shows("/kinesis?find=shards-", name, "provisioned", "!shards-plain")
	d, err := s.admin.DescribeShards(s.Context(), name)
	if err != nil || len(d.Shards) != 3 || d.Shards[0].LastSequence != end || len(d.Shards[1].Parents) != 1 {
		s.Errorf("the client gets %+v, %v", d, err)
	}

	s.user("shards-viewer", allow(api.OpDescribe, api.ResourceTopic, name)).shows("/kinesis?stream="+name, lastKey,
		"!kind=kinesis-consumer")
	nobody := s.user("shards-nobody")
	nobody.shows("/kinesis", "!"+name)
	nobody.wantStatus("/kinesis?stream="+name, http.StatusForbidden)
	s.tenant("shards").shows("/kinesis", "!"+name)
}
