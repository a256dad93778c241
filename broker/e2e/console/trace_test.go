package console

import (
	"fmt"
	"net/http"
	"net/url"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

func init() {
	cases["trace of a record"] = testRecordPage
	cases["trace of a tenant"] = testTenantTrace
	cases["trace of a route"] = testRoutePage
	cases["trace of an open transaction"] = testBlockedGroup
}

func traceChannel(s suite) *amqp.Channel {
	s.Helper()
	conn, err := amqp.DialConfig("amqps://"+s.b.Addr("amqp"),
		amqp.Config{TLSClientConfig: s.root().tls.Clone(), SASL: []amqp.Authentication{&amqp.ExternalAuth{}}})
	s.must(err)
	s.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	s.must(err)
	return ch
}

func testRecordPage(s suite) {
	const held = "/record?offset=0&partition=0&topic=trace-jobs"
	ch, root := traceChannel(s), s.root()
	s.ok(ch.QueueDeclare("trace-jobs", true, false, false, false, nil))
	s.must(s.b.SeekQueue(s.Context(), api.QueueRef{Queue: "trace-jobs", Subscription: "trace-audit"},
		api.QueuePosition{Kind: api.PositionEarliest}))
	s.ok(ch.Consume("trace-jobs", "<b>evil</b>", false, false, false, false, nil))
	s.must(ch.Publish("", "trace-jobs", false, false, amqp.Publishing{Body: []byte("confidential")}))

	root.shows(held, "in flight", "Held by <b><b>evil</b></b> as user broker-1", "/connection?address=127.0.0.1",
		"trace-audit", ">ready<", "confidential", "flotilla trace trace-jobs 0@0")
	root.shows("/queue?name=trace-jobs", "held by consumer <b>evil</b> of user broker-1 for ",
		"/connection?address=127.0.0.1", held, "!holds the lock")
	root.shows("/records?topic=trace-jobs", held)
	root.shows("/record?topic=trace-jobs&partition=0&offset=9", "has not been written yet")

	observer := s.user("trace-observer", allow(api.OpDescribe, api.ResourceTopic, "trace-jobs"))
	observer.shows(held, "Held by", "needs the permission to read", "!confidential", "!trace-audit", "!broker-1",
		"!127.0.0.1")
	for path, u := range map[string]user{held: s.user("trace-nobody"), held + "&page=1": s.tenant("trace-acme")} {
		if status, page := u.get(path); status != http.StatusForbidden && status != http.StatusNotFound {
			s.Errorf("%s gets status %d:\n%s", u.principal, status, page)
		}
	}
	if status, _ := root.get("/record?topic=trace-jobs&partition=0&offset=-1"); status != http.StatusBadRequest {
		s.Errorf("a negative offset: status %d", status)
	}
}

// The search must not take the default tenant's topic for the dead-letter topic of the same name.
func testTenantTrace(s suite) {
	s.c.CreateTopic("trace-own.dead", 1, 1)
	owner := s.tenant("trace-shop")
	admin, b := owner.client().Admin(), owner.broker()
	s.ok(admin.CreateTopic(s.Context(), client.TopicSpec{Name: "trace-own.dead", Partitions: 1, ReplicationFactor: 1}))
	s.ok(admin.CreateTopic(s.Context(), client.TopicSpec{Name: "trace-own", Partitions: 1, ReplicationFactor: 1,
		Settings: map[string]string{"queue": "true", "queue.dead.letter.topic": "trace-own.dead"}}))
	s.ok(b.SendMessages(s.Context(), "trace-own", []api.Message{{Value: []byte("of the shop")}}))
	ref := api.QueueRef{Queue: "trace-own"}
	got, err := b.ReceiveMessages(s.Context(),
		api.ReceiveRequest{QueueRef: ref, Max: 1, Wait: brokertest.Patience, Lock: api.MaxLock})
	if err != nil || len(got) != 1 {
		s.Fatalf("received %v, %v", got, err)
	}
	s.ok(b.SettleMessages(s.Context(), ref,
		[]api.Settlement{{Token: got[0].Token, Verb: api.SettleReject, Reason: "unreadable"}}))

	owner.shows("/record?topic=trace-own&partition=0&offset=0", "of the shop", ">trace-own</a></th>",
		">trace-own.dead 0@0</a> (unreadable)")
}

func testRoutePage(s suite) {
	ch, root := traceChannel(s), s.root()
	s.must(ch.ExchangeDeclare("route-rest", "fanout", true, false, false, false, nil))
	s.must(ch.ExchangeDeclare("route-tiers", "headers", true, false, false, false, nil))
	s.must(ch.ExchangeDeclare("route-in", "topic", true, false, false, false,
		amqp.Table{"alternate-exchange": "route-rest"}))
	s.must(ch.ExchangeBind("route-tiers", "eu.*", "route-in", false, nil))
	for _, q := range []struct {
		name, key, exchange string
		arguments           amqp.Table
	}{
		{"route-gold", "", "route-tiers", amqp.Table{"tier": "gold"}},
		{"route-secret", "eu.#", "route-in", nil},
		{"route-unrouted", "", "route-rest", nil},
		{"route-bridged", "route-sensors.*", "amq.topic", nil},
	} {
		s.ok(ch.QueueDeclare(q.name, true, false, false, false, nil))
		s.must(ch.QueueBind(q.name, q.key, q.exchange, false, q.arguments))
	}
	gold := "/route?kind=exchange&name=route-in&key=eu.created&headers=" + url.QueryEscape(`{"tier": "gold"}`)
	root.shows("/route", "Nothing is published", "!Stored in")
	root.shows(gold, "exchange route-tiers", "queue route-gold", "queue route-secret", "!route-unrouted")
	root.shows("/route?kind=exchange&name=route-in&key=us.created", "alternate exchange", "queue route-unrouted",
		"!route-gold")
	root.shows("/route?kind=exchange&name=&key=route-gold", "/topic?name=route-gold")
	root.shows("/route?kind=exchange&name=route-missing", `role="alert"`, "!Stored in")
	root.shows("/route?kind=exchange&name=route-in&headers=%5B", "must be a JSON object")

	// The user may describe route-gold, but not the exchange that leads to it.
	partial := s.user("route-partial", allow(api.OpDescribe, api.ResourceTopic, "route-in"),
		allow(api.OpDescribe, api.ResourceTopic, "route-gold"))
	partial.shows(gold, "No queue or topic that you may describe", "!route-tiers", "!route-gold", "!route-secret")
	for _, path := range []string{"/route?kind=exchange&name=route-tiers", "/route?kind=mqtt-topic&name=a"} {
		if status, _ := partial.get(path); status != http.StatusForbidden {
			s.Errorf("%s: status %d", path, status)
		}
	}

	s.c.CreateTopic("route-readings", 4, 1, mqtt.FiltersSetting, "route-sensors/#")
	for clientID, expiry := range map[string]uint32{"route-stored": 3600, "route-live": 0} {
		session, err := mqtt.Connect(s.Context(), s.b,
			mqtt.ConnectRequest{ClientID: clientID, Expiry: expiry, ReceiveMaximum: 1, Wake: func() {}, Yield: func() {}})
		s.must(err)
		defer session.Close(mqtt.Disconnect{})
		s.ok(session.Subscribe(s.Context(), []mqtt.Subscription{{Filter: "route-sensors/+", QoS: 1}}))
	}
	partition := fmt.Sprintf(`<td class="n">%d</td>`, record.PartitionForKey([]byte("route-sensors/7"), 4))
	both := []string{"route-readings", partition, "route-stored", "route-live", "bridge", "queue route-bridged"}
	root.shows("/route?kind=mqtt-topic&name=route-sensors/7", both...)
	root.shows("/route?kind=exchange&name=amq.topic&key=route-sensors.7", both...)
	root.shows("/route?kind=topic&name=route-readings&key=route-sensors/7", partition,
		"flotilla routing preview --topic=route-readings --key=route-sensors/7")
	for _, topic := range []string{"route-gold", "route-unrouted", "route-bridged"} {
		end, err := s.b.ListOffsetAnywhere(s.Context(), api.TopicPartition{Topic: topic},
			api.Position{Kind: api.PositionLatest})
		if err != nil || end.Offset != 0 {
			s.Errorf("after the dry runs, %s ends at %d: %v", topic, end.Offset, err)
		}
	}
}

func testBlockedGroup(s suite) {
	s.c.CreateTopic("trace-ledger", 1, 1)
	root := s.root()
	p, err := root.client().NewProducer(client.WithTransactionalID("trace-bookkeeper"))
	s.must(err)
	defer func() { s.must(p.Close(s.Context())) }()
	tx, err := p.BeginTransaction(s.Context())
	s.must(err)
	s.must(p.Produce(s.Context(), &client.Record{Topic: "trace-ledger", Value: []byte("open")}))
	s.must(s.admin.CommitOffsets(s.Context(), "trace-readers",
		map[client.TopicPartition]client.Commit{{Topic: "trace-ledger"}: {Offset: 0}}))

	root.shows("/group?name=trace-readers", `the transaction "trace-bookkeeper"`, "trace-ledger/0 (last stable offset 0)",
		"flotilla txn describe trace-bookkeeper", "!has committed nothing")
	root.shows("/record?topic=trace-ledger&partition=0&offset=0", `part of the transaction "trace-bookkeeper"`)
	s.user("trace-lagging", allow(api.OpDescribe, api.ResourceTopic, "trace-ledger"),
		allow(api.OpDescribe, api.ResourceGroup, "trace-readers")).
		shows("/group?name=trace-readers", "the transaction of producer", "!trace-bookkeeper")
	s.must(tx.Commit(s.Context()))
}
