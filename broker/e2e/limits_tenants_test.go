package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/client"
)

const message = `{"messages":[{"data":"eA=="}]}`

func TestTenantLimitsAcrossBrokers(t *testing.T) {
	t.Parallel()
	c := startForTenants(t)
	var wg sync.WaitGroup // the tests mostly wait, so they overlap regardless of -parallel
	for _, test := range []struct {
		name   string
		limits client.TenantResources
		run    func(*tenant)
	}{
		{"storage", client.TenantResources{}, testStorage},
		{"backlog", client.TenantResources{StoredBytes: 50_000}, testBacklog},
		{"connections", client.TenantResources{Connections: 2}, testConnections},
		{"produce", client.TenantResources{ProduceBytesPerSecond: 50_000}, testProduceRate},
		{"fetch", client.TenantResources{FetchBytesPerSecond: 50_000}, testFetchRate},
		{"protocols", client.TenantResources{ProduceBytesPerSecond: 100, FetchBytesPerSecond: 100}, testOneRate},
		{"console", client.TenantResources{}, testConsoleActions},
		{"reports", client.TenantResources{Partitions: 4}, testReports},
	} {
		wg.Go(func() { t.Run(test.name, func(t *testing.T) { test.run(c.tenant(t, test.name, test.limits)) }) })
	}
	wg.Wait()
}

func testStorage(u *tenant) {
	native, kafka, ch := u.createTopic(), u.kafka(), u.channel()
	must(u, u.sqs("CreateQueue", `{"QueueName":"work"}`))
	must(u, u.pubsub("PUT", "", "{}"))
	must(u, u.produce(kafka, 30))
	u.awaitUsage(func(r client.TenantResources) bool { return r.StoredBytes >= 300_000 && r.StoredBytes < 330_000 })
	u.ok(u.c.operator.AlterTenant(u.ctx, u.name, client.TenantChange{StoredBytes: new(int64(250_000))}))

	send := func() error { return u.sqs("SendMessage", `{QUEUE,"MessageBody":"x"}`) }
	u.await("a refusal", func() bool { return send() != nil })
	u.has(send(), "storage limit")
	u.has(u.pubsub("POST", ":publish", message), "storage limit")
	u.has(u.produce(kafka, 3), "POLICY_VIOLATION")
	u.await("a refusal over gRPC", func() bool {
		err := native.Queue("work").Send(u.ctx, &client.Record{Value: []byte("x")})
		return strings.Contains(fmt.Sprint(err), "storage limit")
	})
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	must(u, ch.PublishWithContext(u.ctx, "", "inbox", false, false, amqp.Publishing{}))
	u.await("a closed channel", ch.IsClosed)
	u.has(<-closed, "storage limit")

	u.consume(30)
	for p := range int32(3) {
		u.ok(native.Admin().DeleteRecords(u.ctx, client.TopicPartition{Topic: "events", Partition: p}, 10))
	}
	u.await("room", func() bool { return u.produce(kafka, 1) == nil })
}

// testBacklog drains and deletes a queue that is over the limit.
func testBacklog(u *tenant) {
	ch := u.channel()
	must(u, ch.PublishWithContext(u.ctx, "", "inbox", false, false, amqp.Publishing{Body: make([]byte, 60_000)}))
	u.awaitUsage(func(r client.TenantResources) bool { return r.StoredBytes >= 60_000 })
	if _, found, err := ch.Get("inbox", true); !found {
		u.Errorf("no message: %v", err)
	}
	u.ok(ch.QueueDelete("inbox", false, false, false))
	u.awaitUsage(func(r client.TenantResources) bool { return r.StoredBytes < 50_000 })
}

func testConnections(u *tenant) {
	first, err := u.amqp(2)
	must(u, err)
	u.ok(u.amqp(3))
	u.awaitUsage(func(r client.TenantResources) bool { return r.Connections == 2 })
	u.has(u.sqs("ListQueues", "{}"), "connection limit")
	u.has(u.pubsub("PUT", "", "{}"), "connection limit")
	if _, err := u.amqp(1); err == nil {
		u.Error("AMQP admitted a third connection")
	}
	kafka := u.kafka()
	u.has(kafka.Ping(u.ctx), "connection limit")
	native := u.c.connect(u, u.certified, client.WithRequestTimeout(2*time.Second))
	if _, err = native.Admin().ListUsers(u.ctx); err == nil {
		u.Error("gRPC admitted a third connection")
	}
	must(u, native.Close())

	must(u, first.Close())
	u.await("a free connection", func() bool { return kafka.Ping(u.ctx) == nil })
	kafka.Close()
	u.awaitUsage(func(r client.TenantResources) bool { return r.Connections == 1 })
}

// throttled checks the transfer of 12 seconds' worth. With a limit for each broker, it would take 3 seconds.
func (u *tenant) throttled(began time.Time) {
	if took := time.Since(began); took < 4*time.Second {
		u.Errorf("the transfer took only %s", took)
	}
}

func testProduceRate(u *tenant) {
	u.createTopic()
	defer u.throttled(time.Now())
	must(u, u.produce(u.kafka(), 60))
}

func testFetchRate(u *tenant) {
	u.createTopic()
	must(u, u.produce(u.kafka(), 60))
	defer u.throttled(time.Now())
	u.consume(60)
}

// testOneRate uses up both rates over AMQP, which throttles the other protocols.
func testOneRate(u *tenant) {
	must(u, u.sqs("CreateQueue", `{"QueueName":"work"}`))
	must(u, u.pubsub("PUT", "", "{}"))
	ch := u.channel()
	deliveries, err := ch.Consume("inbox", "", true, false, false, false, nil)
	must(u, err)
	must(u, ch.PublishWithContext(u.ctx, "", "inbox", false, false, amqp.Publishing{Body: make([]byte, 10_000)}))
	select {
	case <-deliveries:
	case <-u.ctx.Done():
	}
	u.has(u.sqs("SendMessage", `{QUEUE,"MessageBody":"x"}`), "Throttled")
	u.has(u.sqs("ReceiveMessage", `{QUEUE}`), "Throttled")
	u.has(u.pubsub("POST", ":publish", message), "RESOURCE_EXHAUSTED")
	u.ok(u.c.operator.AlterTenant(u.ctx, u.name, client.TenantChange{ProduceBytesPerSecond: new(int64)}))
	u.await("the end of the limit", func() bool { return u.pubsub("POST", ":publish", message) == nil })
}

func testReports(u *tenant) {
	admin := u.createTopic().Admin()
	_, err := admin.CreateTopic(u.ctx, client.TopicSpec{Name: "more", Partitions: 2})
	u.has(err, "partitions")
	_, err = admin.AlterTenant(u.ctx, u.name, client.TenantChange{Partitions: new(int64)})
	u.has(err, "not available")
	u.awaitUsage(func(r client.TenantResources) bool { return r.Partitions == 3 })
	for route, want := range map[string]string{
		"GET /tenants": "3 of 4", "GET /metrics": `flotilla_tenant_usage{resource="partitions",tenant="reports"} 3`,
	} {
		page, err := u.request(u.c.operatorTLS, "console", route, "", http.Header{})
		must(u, err)
		u.has(page, want)
		_, err = u.request(u.certified, "console", route, "", http.Header{})
		u.has(err, "403")
	}
}

func testConsoleActions(u *tenant) {
	for route, own := range map[string]string{"GET /": "Broker 1", "GET /operate": "action=create-topic"} {
		page, err := u.request(u.c.operatorTLS, "console", route, "", http.Header{})
		must(u, err)
		u.has(page, "action=decommission")
		page, err = u.request(u.certified, "console", route, "", http.Header{})
		must(u, err)
		u.has(page, own)
		if strings.Contains(page, "action=decommission") {
			u.Errorf("%s offers to decommission a broker", route)
		}
	}
	_, err := u.request(u.certified, "console", "GET /do?action=elect", "", http.Header{})
	u.has(err, "403")
}
