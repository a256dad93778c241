package browsertest

import (
	"context"
	"fmt"

	"github.com/chromedp/chromedp"
	mqtt "github.com/eclipse/paho.mqtt.golang"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func (s *site) openTransaction(p *tab) {
	p.menu("Groups")
	p.follow("ledger")
	p.sees("The group has reached", "payments/0 (last stable offset 1)", "flotilla txn describe bookkeeper")
	p.lacks("has committed nothing")
	p.follow("payments/0")
	p.traceFirstRecord()
	p.sees("Record 0@1", "bookkeeper")
	p.seesRow("ledger", "ready", "ledger-1 at 127.0.0.1")
}

func (p *tab) traceFirstRecord() {
	p.t.Helper()
	p.do("opening the record", chromedp.Click(chromedp.CSS(`.records summary`)))
	p.follow("Trace this record")
}

func (s *site) heldMessage(p *tab) {
	p.menu("Queues")
	p.follow("invoices")
	p.seesRow("invoice 2", "held by consumer slow-printer of user app", "since")
	p.lacks("holds the lock for")
	p.until("the consumer is listed", `document.getElementById("consumers").innerText.includes("slow-printer")`)
	p.seesRow("events", "invoice.*")
	p.followAt(`//tr[contains(., "held by consumer slow-printer")]//a[starts-with(@href, "/connection")]`)
	p.sees("amqp")
	p.seesRow(appUser, "printer")
}

func (s *site) connections(p *tab) {
	for _, protocol := range []string{"kafka", "amqp", "mqtt", "stomp", "sqs", "pubsub", "kinesis", "pulsar", "http"} {
		p.menu("Cluster", "Connections")
		p.follow(protocol)
		p.seesRow(protocol, appUser, "127.0.0.1:", "B/s")
	}
	p.follow("Remove the filters")
	p.fill("Find", "thermo")
	p.follow("Filter")
	p.sees("1 connection")
	p.seesRow("mqtt", "thermometer")
}

func (s *site) producers(p *tab) {
	for topic, rows := range map[string][][]string{
		"sensors": {{"thermometer", "mqtt"}}, "orders": {{"checkout", "kafka"}, {"http"}}, "prices": {{"pulsar"}},
		"invoices": {{"amqp", "through exchange events"}}, "parcels": {{"stomp"}}, "mails": {{"sqs"}},
		"clicks": {{"kinesis"}},
	} {
		p.menu("Topics")
		p.follow(topic)
		for _, row := range rows {
			p.seesRow(append(row, appUser)...)
		}
		p.lacks("No producers")
	}
}

func (s *site) counts(p *tab) {
	topics, err := s.admin.ListTopics(s.ctx, false)
	s.must(err)
	count := fmt.Sprint(len(topics), " topics")
	p.sees(count)
	p.menu("Topics")
	p.sees(count)
	p.follow("orders")
	p.sees("1 partition,")
}

func (s *site) trace(p *tab) {
	r := &kgo.Record{Topic: "orders", Key: []byte("lost-and-found"), Value: []byte("where am I?")}
	s.must(s.kafka(appUser).ProduceSync(s.ctx, r).FirstErr())
	admin := kadm.NewClient(s.kafka(appUser))
	s.await("the commit of group billing", func(ctx context.Context) error {
		got, err := admin.FetchOffsets(ctx, "billing")
		return expect(got["orders"][0].At > r.Offset, got, err)
	})
	p.menu("Topics")
	p.follow("orders", "Browse records")
	p.fill("Filter", "key:lost-and-found")
	p.follow("Show")
	p.traceFirstRecord()
	p.sees(fmt.Sprint("Record 0@", r.Offset), "where am I?")
	p.seesRow("billing", "done")
	p.seesRow("express", "filtered")
	p.seesRow("analytics", "Pulsar")
	p.seesRow("shipping")

	p.menu("Queues")
	p.follow("invoices", "0@2")
	p.seesRow("in flight", "Held by slow-printer as user app")
	p.visit("/record?topic=invoices&partition=0&offset=0")
	p.seesRow("dead-lettered", "invoices-failed")
	p.lacks("probably")
	p.follow("invoices-failed 0@0")
	p.sees("invoice 0")
	p.visit("/record?topic=invoices&partition=0&offset=1")
	p.seesRow("probably dead-lettered", "invoices-failed 0@1")
	p.snapshot("record-dead")
	p.visit("/record?topic=sensors&partition=0&offset=2")
	p.seesRow("tablet", "ready")
}

func (s *site) route(p *tab) {
	p.menu("Protocols", "Routing dry run")
	p.fillAll("Name", "events", "Routing key", "invoice.paid")
	p.follow("Route")
	p.seesRow("events", "invoice.*", "queue invoices")
	p.seesRow("events", "#", "queue archive")
	p.fill("Routing key", "refund.paid")
	p.follow("Route")
	p.seesRow("events", "#", "queue archive")
	p.lacks("invoices")

	p.choose("Publish to", "MQTT")
	p.fillAll("Name", "sensors/attic/temperature", "Routing key", "")
	p.follow("Route")
	p.seesRow("dashboard", "sensors/#", "connected")
	p.seesRow("tablet", "sensors/+/temperature", "disconnected")
}

func (s *site) flow(p *tab) {
	p.menu("Queues")
	p.follow("invoices", "Flow diagram")
	p.seesRow("events", "invoices by invoice.*")
	p.seesRow("dead letters to", "failures")
	p.until("a line shows traffic, and another dead letters",
		`document.querySelector(".edge.active") && document.querySelector(".edge.dead")`)
	p.until("the diagram fits", `diagram.scrollWidth == diagram.clientWidth`)
	p.followAt(`//*[@id="diagram"]//*[local-name()="a"][contains(@aria-label, "invoices-failed")]`)
	p.sees("invoices-failed")

	p.menu("Topics")
	p.follow("orders", "Flow diagram")
	p.seesRow("billing", "consumer group", "backlog") // a busy broker may take minutes to sample its rate
	for _, node := range []string{"checkout", "shipping", "analytics"} {
		p.until(node+" has a rate", fmt.Sprintf(
			`[...document.querySelectorAll(".node")].some((n) => /%s.*[1-9][0-9.]*\/s/.test(n.ariaLabel))`, node))
	}
}

// seesChart waits until a chart has a line and a current value above zero.
func (p *tab) seesChart(title string) {
	p.t.Helper()
	p.until("the chart "+title+" has data", fmt.Sprintf(`[...document.querySelectorAll(".chart")].some((c) =>
		c.innerText.startsWith(%q) && /[1-9]/.test(c.querySelector("b").innerText) && c.querySelector("path.line"))`, title))
}

func (s *site) charts(p *tab) {
	p.menu("Queues")
	p.follow("invoices")
	p.seesChart("Backlog")
	p.seesChart("Oldest message")
	p.menu("Topics", "Readers")
	p.follow("shipping")
	p.seesChart("Acknowledged")
}

func (s *site) mqttPages(p *tab) {
	p.menu("Protocols", "MQTT sessions")
	p.seesRow("dashboard", appUser, "connected")
	p.follow("tablet")
	p.seesRow("sensors/+/temperature")
	p.follow("sensors")
	p.seesChart("Backlog")

	p.menu("Protocols", "Retained messages")
	p.sees("sensors/hall/state", "sensors/cellar/state")
	p.fill("Topic filter", "sensors/cellar/#")
	p.follow("Show")
	p.lacks("sensors/hall/state")
	p.do("opening the message", chromedp.Click(chromedp.CSS(`.records summary`)))
	p.snapshot("retained-open")
	p.follow("Delete", "Delete message")
	s.audited("DeleteMQTTRetained")
	// Retained messages precede the live ones of a subscription, so the marker ends them.
	topics := make(chan string, 10)
	device := s.device("newcomer")
	s.must(finished(device.Subscribe("sensors/+/state", 1, func(_ mqtt.Client, m mqtt.Message) { topics <- m.Topic() })))
	if first := receive(s, "a retained message", topics); first != "sensors/hall/state" {
		s.t.Errorf("a new subscriber gets %s", first)
	}
	s.must(finished(device.Publish("sensors/marker/state", 1, false, "")))
	if next := receive(s, "the marker", topics); next != "sensors/marker/state" {
		s.t.Errorf("a new subscriber also gets %s", next)
	}
}

func (s *site) pulsarPages(p *tab) {
	p.menu("Protocols", "Pulsar")
	p.seesRow("quotes", "Shared")
	p.follow("persistent://public/default/prices")
	p.seesRow("quotes-1", "127.0.0.1:")
	p.follow("quotes")
	p.seesChart("Acknowledged")
}

func (s *site) kinesisPages(p *tab) {
	p.menu("Protocols", "Kinesis")
	p.follow("clicks")
	p.sees("2 open shards", "1 closed shard")
	p.seesRow("shardId-000000000002", "open", "shardId-000000000000", "50")
	p.follow("shardId-000000000000")
	p.sees(string(order(0)))
}
