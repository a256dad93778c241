package browsertest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

// preview takes pairs of labels and texts, and shows what the action would do with them.
func (p *tab) preview(pairs ...string) {
	p.t.Helper()
	p.fillAll(pairs...)
	p.follow("Preview")
}

// awaitWrite waits until a user's record gets this answer from a topic.
func (s *site) awaitWrite(user, topic string, want error) {
	s.t.Helper()
	k := s.kafka(user, kgo.DisableIdempotentWrite())
	s.await("a write of "+user+" to "+topic, func(ctx context.Context) error {
		err := k.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("by " + user)}).FirstErr()
		return expect(errors.Is(err, want), err, nil)
	})
}

// access creates a user, finds out why it may not write, allows that, and takes it all back.
func (s *site) access(p *tab) {
	p.menu("Security", "Users")
	p.follow("Create a user")
	p.preview("User", "grace")
	p.snapshot("do-create-user")
	p.fillAll("Password", s.password, "Repeat the password", s.password)
	p.follow("Create")
	s.audited("AlterUser")
	s.awaitLogin("grace")
	s.awaitWrite("grace", "prices", kerr.TopicAuthorizationFailed)

	p.followIn("grace", "Check access")
	p.choose("Operation", "write")
	p.fill("Name", "prices")
	p.follow("Check")
	p.sees("Denied for User:grace")
	p.snapshot("why-denied")
	p.follow("Preview the ACL")
	p.seesRow("User:grace", "write", "prices")
	p.snapshot("do-add-acls")
	p.follow("Add ACLs")
	s.audited("CreateACLs")
	s.awaitWrite("grace", "prices", nil)

	own := s.logIn(1, "grace")
	own.menu("Security")
	own.snapshot("refused")
	own.follow("Why is this denied?")
	own.sees("Denied for User:grace", "--operation describe --cluster")
	own.awaitRefusal()
	own.followAt("//header" + control("Log out"))
	own.sees("Password")

	p.followIn("User:grace", "Delete")
	p.follow("Delete ACL")
	s.awaitWrite("grace", "prices", kerr.TopicAuthorizationFailed)
	p.menu("Security", "Users")
	p.followIn("grace", "Delete")
	p.follow("Delete user")
	s.await("the end of the login", func(ctx context.Context) error {
		err := s.kafka("grace").Ping(ctx)
		return expect(errors.Is(err, kerr.SaslAuthenticationFailed), err, nil)
	})
}

func (s *site) quota(p *tab) {
	p.menu("Security", "Quotas")
	p.follow("Set a quota")
	p.preview("Client ID", "importer", "Bytes written", "2MiB")
	p.snapshot("do-set-quota")
	p.follow("Set quota")
	p.seesRow("importer")
	s.audited("AlterQuotas")
	admin := kadm.NewClient(s.kafka(appUser))
	s.await("a Kafka client sees the quota", func(ctx context.Context) error {
		list, err := admin.DescribeClientQuotas(ctx, false, nil)
		want := kadm.ClientQuotaValues{{Key: "producer_byte_rate", Value: 2 << 20}}
		found := len(list) == 1 && *list[0].Entity[0].Name == "importer"
		return expect(found && slices.Equal(list[0].Values, want), list, err)
	})
}

func (s *site) schema(p *tab) {
	schema := func(more string) string {
		return `{"type":"record","name":"Order","fields":[{"name":"id","type":"int"}` + more + `]}`
	}
	p.menu("Topics", "Schemas")
	p.follow("Register a schema")
	p.preview("Subject", "orders-value", "Schema", schema(""))
	p.follow("Register", "Register a version")
	p.preview("Schema", schema(`,{"name":"note","type":"string"}`))
	p.sees("The schema is incompatible", `"name": "note"`)
	p.snapshot("do-schema-incompatible")
	p.offersNoConfirmation()
	p.preview("Schema", schema(`,{"name":"note","type":"string","default":""}`))
	p.sees("passes the compatibility check")
	p.follow("Register")
	p.choose("From version", "1")
	p.follow("Compare")
	p.sees("Changes from version 1 to version 2")
	p.until("the new field is marked",
		`[...document.querySelectorAll(".diff .added")].some((line) => line.innerText.includes('"note"'))`)
	s.audited("RegisterSchema")
	list, err := s.admin.ListSchemas(s.ctx, client.SchemaFilter{Subject: "orders-value"})
	s.must(expect(len(list) == 2, list, err))
}

func (p *tab) offersNoConfirmation() {
	p.t.Helper()
	if ask[bool](p, `!!document.querySelector('form[method=post][action="/do"]')`) {
		p.t.Errorf("the action can be confirmed:\n%s", p.text())
	}
}

func (s *site) tenant(p *tab) {
	p.menu("Cluster", "Tenants")
	p.follow("Create a tenant")
	p.preview("Tenant", "acme", "Administrator", "owner", "Partitions", "2")
	p.snapshot("do-create-tenant")
	p.fillAll("Administrator's password", s.password, "Repeat the password", s.password)
	p.follow("Create")
	s.audited("CreateTenant")
	s.awaitLogin("owner@acme")
	owner := kadm.NewClient(s.kafka("owner@acme"))
	if _, err := owner.CreateTopic(s.ctx, 3, -1, nil, "own"); err == nil {
		s.t.Fatal("the tenant has exceeded its limit of partitions")
	}
	p.followIn("acme", "Change limits")
	p.preview("Partitions", "3")
	p.follow("Apply changes")
	s.await("the tenant creates a topic", func(ctx context.Context) error {
		_, err := owner.CreateTopic(ctx, 3, -1, nil, "own")
		return err
	})
	p.seesRow("acme", "3 of 3")

	own := s.logIn(1, "owner@acme")
	own.lacks("Backups", "Decommission")
	own.snapshot("tenant-cluster")
	own.menu("Topics")
	own.seesRow("own")
	own.lacks("orders")
	own.follow("own", "Flow diagram")
	own.sees("Flow of own")
	own.menu("Cluster", "Connections")
	own.seesRow("kafka", "owner")
	own.lacks("checkout", "thermometer")
	own.snapshot("tenant-clients")
}

func (s *site) backup(p *tab) {
	p.menu("Cluster", "Backups")
	p.follow("Create a backup", "Preview", "Create")
	p.sees("Finished after", "Created backup")
	p.snapshot("job")
	s.audited("CreateBackup")
	list, err := s.admin.ListBackups(s.ctx)
	s.must(expect(len(list) == 1, list, err))
	p.follow("Show the result")
	p.followIn(list[0].ID, "Restore a topic")
	p.preview("Topic", "orders", "New topic", "orders-restored")
	p.snapshot("do-restore")
	p.follow("Restore")
	p.sees("Finished after")
	s.awaitRecord("orders-restored", string(order(0)))
}

func (s *site) mirror(p *tab) {
	source, sourceClient, err := procs.Serve(s.ctx, procs.Config{Binary: binary(), Brokers: 1, Kafka: true})
	s.must(err)
	s.whole.Cleanup(func() { s.must(errors.Join(sourceClient.Close(), source.Close())) })
	s.ok(sourceClient.Admin().CreateTopic(s.ctx, client.TopicSpec{Name: "stock", Partitions: 1}))
	k, err := kgo.NewClient(kgo.SeedBrokers(source.KafkaAddrs()...))
	s.must(err)
	defer k.Close()
	s.must(k.ProduceSync(s.ctx, &kgo.Record{Topic: "stock", Value: []byte("from afar")}).FirstErr())

	p.menu("Cluster", "Mirrors")
	p.follow("Create a mirror")
	p.preview("Mirror", "east", "Source", source.KafkaAddrs()[0], "Topics", "stock")
	p.snapshot("do-create-mirror")
	p.follow("Create")
	s.audited("CreateMirror")
	s.awaitRecord("stock", "from afar")
	p.snapshot("mirrors-active")
	p.followIn("east", "Promote")
	p.preview("Time to wait", "2m")
	p.sees("Promotes mirror east", "--wait 2m")
	p.snapshot("do-promote")
	p.follow("Promote")
	p.sees("Finished after")
	s.awaitWrite(appUser, "stock", nil)
}

func (s *site) testMessages(p *tab) {
	publish := func(action, button string, pairs ...string) {
		s.t.Helper()
		p.menu("Operate")
		p.follow(action)
		p.preview(append(pairs, "Value", "test of "+action, "Headers", "by: hand")...)
		p.snapshot("do-" + strings.ReplaceAll(action, " ", "-"))
		p.follow(button)
	}
	publish("Produce a record", "Produce", "Topic", "prices")
	if r := s.awaitRecord("prices", "test of Produce a record"); len(r.Headers) != 1 || r.Headers[0].Key != "by" {
		s.t.Errorf("a Kafka client reads %+v", r)
	}
	s.audited("ConsoleAction")

	_, ch := s.amqpChannel("tester")
	s.ok(ch.QueueDeclare("probes", true, false, false, false, nil))
	s.must(ch.QueueBind("probes", "probe", "events", false, nil))
	deliveries, err := ch.Consume("probes", "", true, false, false, false, nil)
	s.must(err)
	publish("Publish to an exchange", "Publish", "Exchange", "events", "Routing key", "probe")
	p.snapshot("do-done")
	d := receive(s, "the AMQP message", deliveries)
	s.must(expect(string(d.Body) == "test of Publish to an exchange" && d.Headers["by"] == "hand", d, nil))
	publish("Send to a queue", "Send", "Queue", "probes")
	d = receive(s, "the queue's message", deliveries)
	s.must(expect(string(d.Body) == "test of Send to a queue", d, nil))

	payloads := make(chan string, 10)
	s.must(finished(s.device("tester").Subscribe("sensors/probe", 1,
		func(_ mqtt.Client, m mqtt.Message) { payloads <- string(m.Payload()) })))
	publish("Publish to an MQTT topic", "Publish", "MQTT topic", "sensors/probe")
	payload := receive(s, "the MQTT message", payloads)
	s.must(expect(payload == "test of Publish to an MQTT topic", payload, nil))
}

func (s *site) disconnect(p *tab) {
	conn, _ := s.amqpChannel("runaway")
	closed := conn.NotifyClose(make(chan *amqp.Error, 1))
	p.menu("Cluster", "Connections")
	p.fill("Find", "runaway")
	p.follow("Filter", conn.LocalAddr().String())
	p.snapshot("connection")
	p.follow("Close connection")
	p.preview("Reason", "it floods the exchange")
	p.snapshot("do-close-connection")
	if conn.IsClosed() {
		s.t.Error("the preview has closed the connection")
	}
	p.follow("Close connection")
	err := receive(s, "the end of the connection", closed)
	if err == nil || err.Code != amqp.ConnectionForced || !strings.Contains(err.Reason, "it floods the exchange") {
		s.t.Errorf("the client gets %v", err)
	}
	s.audited("CloseClientConnection")
}

// redrive looks at the dead letters of an AMQP queue, and sends one of them back.
func (s *site) redrive(p *tab) {
	p.menu("Queues")
	p.seesRow("invoices-failed", "dead-letter queue")
	p.follow("invoices")
	p.seesRow("invoices-failed", "2 dead letters")
	p.follow("invoices-failed")
	p.sees("This is a dead-letter queue of invoices", "2 ready")
	p.lacks("queue receive")
	p.followIn("invoice 1", "Redrive")
	p.sees("Redrives 1 message")
	p.snapshot("do-redrive")
	p.follow("Redrive")
	s.audited("Redrive")
	s.await("one dead letter is left", func(ctx context.Context) error {
		left, err := s.root.Queue("invoices-failed").Browse(ctx, 10)
		return expect(len(left) == 1 && strings.HasSuffix(string(left[0].Value), "invoice 0"), left, err)
	})
	k, copies := s.kafka(appUser, kgo.ConsumeTopics("invoices"), kgo.FetchMaxWait(time.Second)), 0
	s.await("invoices has the message again", func(ctx context.Context) error {
		for _, r := range k.PollFetches(ctx).Records() {
			if string(r.Value) == "invoice 1" {
				copies++
			}
		}
		return expect(copies == 2, copies, nil)
	})
}
