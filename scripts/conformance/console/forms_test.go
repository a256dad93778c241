package browsertest

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestForms checks that what is typed into a form takes effect, or is refused with the reason.
func TestForms(t *testing.T) {
	browser := chromium(t)
	c := start(t)
	p := open(t, browser, c.MetricsAddr(0))
	p.setZone("Europe/Berlin")
	for _, part := range []struct {
		name string
		do   func(*tab, *cluster)
	}{
		{"topics", (*tab).topicForms}, {"brokers", (*tab).brokerForms}, {"records", (*tab).recordForms},
		{"queues", (*tab).queueForms}, {"resets", (*tab).resetForms}, {"schemas", (*tab).schemaForm},
		{"keys and seconds", (*tab).keysAndSeconds},
		{"mirrors", (*tab).mirrorForms}, {"questions", (*tab).questionForms}, {"replay", (*tab).replayForms},
		{"figures", (*tab).figures},
	} {
		t.Run(part.name, func(t *testing.T) {
			p.t, c.t = t, t
			part.do(p, c)
		})
		p.t, c.t = t, t
	}
}

// previewAction opens an empty form, and previews it with pairs of labels and texts.
func (p *tab) previewAction(action string, pairs ...string) {
	p.t.Helper()
	p.visit("/do?action=" + action)
	p.preview(pairs...)
}

func (p *tab) isRefused(reason string) {
	p.t.Helper()
	p.sees("This cannot be done", reason)
	p.offersNoConfirmation()
}

// awaitSetting waits until a client sees the value of a topic's setting.
func (c *cluster) awaitSetting(topic, key, want string) {
	c.t.Helper()
	eventually(c.t, key+" is "+want, func() error {
		d, err := c.client.Admin().DescribeTopic(c.t.Context(), topic)
		for _, s := range d.Settings {
			if s.Key == key {
				return expect(s.Value == want, s, err)
			}
		}
		return expect(false, d.Settings, err)
	})
}

func (p *tab) topicForms(c *cluster) {
	p.previewAction("create-topic", "Topic", "orders", "Partitions", "1", "Settings", "flush=")
	p.isRefused("flush has no value")
	p.preview("Settings", "retention.bytes=10GB")
	p.follow("Create")
	c.awaitSetting("orders", "retention.bytes", "10000000000")

	p.previewAction("alter-topic", "Topic", "orders", "Settings", "flush=os\nflush=")
	p.isRefused("flush is given twice")
	p.preview("Settings", "flush=quorum")
	p.seesRow("flush", "quorum")
	p.preview("Settings", "retention.ms=3d\ntag.a.ms=7d")
	p.seesRow("tag.a.ms", "7d")
	p.sees("--set retention.ms=3d")
	p.follow("Apply changes")
	c.awaitSetting("orders", "retention.ms", "259200000")
	c.awaitSetting("orders", "tag.a.ms", "7d")
}

func (p *tab) brokerForms(c *cluster) {
	p.previewAction("alter-brokers", "Broker", "-1", "Settings", "log.roll.ms=2h")
	p.isRefused("is not a broker ID")
	p.preview("Broker", "")
	p.follow("Apply changes")
	c.awaitSetting("orders", "segment.ms", "7200000")

	for _, action := range []string{"decommission", "recommission"} {
		p.previewAction(action, "Broker", "-1")
		p.isRefused("is not a broker ID")
	}
	p.previewAction("reassign", "Topic", "orders", "Partition", "0", "Brokers", "1,-2")
	p.isRefused("comma-separated broker IDs")
	p.preview("Brokers", "1, 2")
	p.sees("orders/0=1,2")
}

func (p *tab) recordForms(c *cluster) {
	for i := range 5 {
		c.produce("orders", &kgo.Record{Value: fmt.Appendf(nil, "order-%d", i)})
	}
	showFrom := func(at string) {
		p.fill("Offset or time", at)
		p.follow("Show")
	}
	p.visit("/records?topic=orders")
	showFrom("3")
	p.sees("order-3", "--from offset:3")
	p.lacks("order-2")

	p.choose("From", "the oldest")
	p.follow("Show")
	p.sees("order-0", "--from earliest")
	showFrom("-1h")
	p.sees("order-0", "--from time:-1h")
	showFrom("3")
	p.sees("3 is read as Unix milliseconds")

	p.leave(func() { p.click("Live") })
	p.sees("--from last:50")
	p.lacks("--until end")
	showFrom("4")
	p.sees("Live was turned off", "order-4")
	p.lacks("order-3")
	showFrom("0@2")
	p.sees("order-2", "--partitions 0 --from offset:2")
	p.lacks("order-1")

	p.click("Produce a record")
	p.click("null instead of a value")
	p.preview("Value", "x")
	p.isRefused(`"Value" has no effect`)

	p.previewAction("create-topic", "Topic", "billing_-3aeu", "Partitions", "1")
	p.follow("Create")
	c.produce("billing_-3aeu", &kgo.Record{Value: []byte("invoice")})
	p.visit("/records?topic=billing:eu")
	showFrom("0@0")
	p.sees("invoice", "consume billing:eu")
	p.lacks("billing_-3aeu")
}

func (p *tab) queueForms(c *cluster) {
	p.previewAction("add-acls", "Principal", "User:eve", "Operations", "read", "Topic, queue or exchange", "billing:eu")
	p.seesRow("User:eve", "billing:eu")
	p.lacks("matches nothing", "billing_-3aeu")
	p.click("The name is a prefix")
	p.preview()
	p.sees("matches nothing: write billing_-3aeu")

	p.previewAction("create-queue", "Queue", "jobs", "Lock duration", "soon")
	p.isRefused("is not a duration")
	p.preview("Lock duration", "10m")
	p.follow("Create")
	c.awaitSetting("jobs", "queue.lock.ms", "600000")
	p.previewAction("alter-topic", "Topic", "jobs", "Settings", "queue.dead.letter.topic=billing:eu")
	p.seesRow("jobs.dead", "billing:eu")
	p.follow("Apply changes")
	c.awaitSetting("jobs", "queue.dead.letter.topic", "billing_-3aeu")

	p.previewAction("redrive", "Queue", "jobs.dead", "Destination", "jobs", "Further allowed", "a")
	p.isRefused("has no effect with a destination")
}

func (p *tab) resetForms(c *cluster) {
	offsets := kadm.Offsets{}
	offsets.AddOffset("orders", 0, 1, -1)
	if err := c.admin.CommitAllOffsets(c.t.Context(), "audit", offsets); err != nil {
		c.t.Fatal(err)
	}
	p.previewAction("reset-offsets", "Group", "audit", "Time, offset or number", "3")
	p.isRefused(`change "Reset to"`)
	p.choose("Reset to", "a time")
	p.preview()
	p.sees("3 is read as Unix milliseconds")

	p.previewAction("reset-reader", "Topic", "orders", "Reader", "audit", "Time", "-1h")
	p.isRefused(`change "Reset to"`)
}

func (p *tab) schemaForm(*cluster) {
	p.previewAction("register-schema", "Subject", "id", "Schema", `{"type":"fixed","name":"ID","size":4}`)
	p.follow("Register")
	p.previewAction("register-schema", "Subject", "ids", "Schema", `["null","ID"]`, "References", "ID=id:latest")
	p.follow("Register")
	p.sees("schema get --version 1 -- ids")
}

func (p *tab) mirrorForms(c *cluster) {
	p.visit("/do?action=create-mirror")
	p.choose("SASL mechanism", "PLAIN")
	p.preview("Mirror", "east", "Source", c.KafkaAddrs()[0], "Topics", "a")
	p.isRefused("without a SASL user")

	p.previewAction("promote-mirror", "Mirror", "east", "Time to wait", "2h")
	p.isRefused("between 0 and 1h")
	p.click("Switch over without the state that the preview lists")
	p.preview()
	p.isRefused("unless the mode is a switchover")
}

func (p *tab) questionForms(*cluster) {
	p.visit("/route")
	p.choose("Publish to", "MQTT")
	p.fillAll("Name", "a/b", "Routing key", "k")
	p.follow("Route")
	p.sees("a key does not apply to an MQTT topic")
	p.fillAll("Routing key", "", "Virtual host", "shop")
	p.follow("Route")
	p.sees("apply only to an exchange")

	p.visit("/why")
	p.fillAll("Name", "orders", "Virtual host", "shop")
	p.follow("Check")
	p.sees("a virtual host applies only to")
}
