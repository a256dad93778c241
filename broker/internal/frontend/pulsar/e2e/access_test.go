package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
)

func (s site) root() *peer { return dial(s, s.addr, s.certified).connect("tls", "") }

func (s site) user() *peer { return s.anonymous().connect("basic", s.login+":secret") }

// readers needs no group ACL, and so must neither block nor join another user's subscription of the same name.
func (s site) readers() {
	s.root().produce("news").write(message(0, "a")).receipts(0)
	s.acl("read", "topic", "news", false)
	durable, reader := subscription("news"), subscription("news")
	reader.Durable = new(false)
	own, first, second := s.user(), s.root(), s.root()
	expect[wire.Success](own.send(reader))
	expect[wire.Success](first.send(durable))
	expect[wire.Success](second.send(reader))
	s.user().refused(reader, wire.ConsumerBusy)
	expect[wire.Success](own.send(&wire.Unsubscribe{Force: true}))
	first.send(&wire.Flow{Permits: 1}).gets("a")
	second.send(&wire.Flow{Permits: 1}).gets("a")
}

// revocation also closes idle clients, whose exclusive access would keep others out.
func (s site) revocation() {
	expect[wire.Success](s.root().produce("idle").send(&wire.CloseProducer{}))
	s.acl("all", "topic", "idle", false)
	s.acl("read", "group", "held", false)
	producer, consumer, reader := s.user(), s.user(), s.user()
	held := &wire.Subscribe{Topic: full("idle"), Subscription: "held"}
	expect[wire.ProducerSuccess](producer.send(&wire.Producer{Topic: full("idle"), Mode: wire.Exclusive}))
	expect[wire.Success](consumer.send(held))
	expect[wire.Success](reader.send(&wire.Subscribe{Topic: full("idle"), Subscription: "r", Durable: new(false)}))

	s.acl("read", "group", "held", true)
	expect[wire.CloseConsumer](consumer)
	consumer.refused(held, wire.AuthorizationError)
	expect[wire.Success](s.root().send(held))
	s.acl("write", "topic", "idle", true)
	expect[wire.CloseProducer](producer)
	s.root().produce("idle").write(message(0, "a")).receipts(0)
	reader.send(&wire.Flow{Permits: 1}).gets("a")
	s.acl("all", "topic", "idle", true)
	expect[wire.CloseConsumer](reader)
}

func (s site) audits(c *brokertest.Cluster, file string) {
	logged := func(parts ...string) {
		c.Eventually("the audit entry", func() error {
			text, _ := os.ReadFile(file)
			for line := range strings.Lines(string(text)) {
				lacks := func(part string) bool { return !strings.Contains(line, part) }
				if !slices.ContainsFunc(parts, lacks) && lacks("acme") == (s.login == "ada") {
					return nil
				}
			}
			return fmt.Errorf("no line has %q", parts)
		})
	}
	expect[wire.Success](s.root().subscribe("audited").send(&wire.Unsubscribe{}))
	logged("AlterPulsarSubscription", "audited", `"delete"`)
	s.user().refused(&wire.GetTopics{Namespace: "initech/default"}, wire.AuthorizationError)
	logged("REFUSED", "persistent://initech")
}
