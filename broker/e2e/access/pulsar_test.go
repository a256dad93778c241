package access

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
)

// Pulsar's clients move dead letters and retries themselves, with a consumer and a producer. A non-persistent topic
// is a log under another name, with the paths "producer" and "reader".
var pulsarWays = ways{listener: "pulsar", in: []path{
	{name: "producer", kinds: aLog, open: producing(0)},
	{name: "delayed message", kinds: aLog, open: producing(time.Hour)},
	{name: "transaction", kinds: aLog, open: producingInTransactions},
}, out: []path{
	{name: "subscription", kinds: aLog, open: func(t *trial) func() {
		return t.dialPulsar().consume(&wire.Subscribe{Topic: namespace + t.name})
	}},
	{name: "shared subscription", kinds: aLog, open: func(t *trial) func() {
		return t.dialPulsar().consume(&wire.Subscribe{Topic: namespace + t.name, Type: 1})
	}},
	{name: "reader", kinds: aLog, open: func(t *trial) func() {
		return t.dialPulsar().consume(&wire.Subscribe{Topic: namespace + t.name, Durable: new(false)})
	}},
	{name: "compacted reader", kinds: aLog, open: func(t *trial) func() {
		return t.dialPulsar().consume(&wire.Subscribe{Topic: namespace + t.name, Durable: new(false), ReadCompacted: true})
	}},
	{name: "pattern", kinds: aLog, open: func(t *trial) func() {
		c := t.dialPulsar()
		listed, ok := c.ask(&wire.GetTopics{Namespace: "public/default"}).(*wire.GetTopicsResponse)
		if !ok || !slices.Equal(listed.Topics, []string{namespace + t.name}) {
			t.Fatalf("the user, who may describe one topic, finds %+v", listed)
		}
		return c.consume(&wire.Subscribe{Topic: listed.Topics[0]})
	}},
}}

var pulsarAdminWays = ways{listener: "pulsar-http", out: []path{
	{name: "peek", kinds: aLog, open: func(t *trial) func() {
		c, subscription := t.https("pulsar-http"), adminTopics+t.name+"/subscription/"+t.own
		t.note(errorOf(c.do("PUT", subscription, "")))
		return func() { t.receive(c.do("GET", fmt.Sprint(subscription, "/position/", t.moves), "")) }
	}},
	{name: "message by ID", kinds: aLog, open: func(t *trial) func() {
		c := t.https("pulsar-http")
		return func() {
			id, err := c.do("GET", adminTopics+t.name+"/lastMessageId", "")
			must(t.T, err)
			t.receive(c.do("GET", adminTopics+t.name+"/ledger/"+t.field(id, "ledgerId")+"/entry/"+t.field(id, "entryId"), ""))
		}
	}},
}}

const (
	namespace   = "persistent://public/default/"
	adminTopics = "/admin/v2/persistent/public/default/"
)

// pulsarClient has at most one producer or consumer.
type pulsarClient struct {
	*pulsar.Conn
	t *trial
}

func (t *trial) dialPulsar() *pulsarClient {
	c := &pulsarClient{pulsar.New(t.dial("pulsar", t.certificate), 0), t}
	login := &wire.Connect{ClientVersion: "Pulsar-Java-v4.0.0", ProtocolVersion: 21, AuthMethod: "tls"}
	if t.sendsPassword(t.certificate) {
		login.AuthMethod, login.AuthData = "basic", []byte(t.plain.user+":"+t.plain.password)
	}
	c.ask(login)
	return c
}

func (c *pulsarClient) ask(command any) any {
	c.Send(command)
	return c.read()
}

// read returns the next command, and notes a refusal.
func (c *pulsarClient) read() any {
	command := c.Next()
	must(c.t.T, c.Err)
	switch command := command.(type) {
	case *wire.Error:
		c.t.note(errors.New(command.Message))
	case *wire.SendError:
		c.t.note(errors.New(command.Message))
	case *wire.CloseProducer, *wire.CloseConsumer:
		c.t.note(errWithheld)
	}
	return command
}

func producing(delay time.Duration) func(*trial) func() {
	return func(t *trial) func() {
		c := t.dialPulsar()
		c.ask(&wire.Producer{Topic: namespace + t.name})
		return func() {
			m := wire.Metadata{Sequence: int64(t.moves), PublishTime: time.Now().UnixMilli()}
			if delay > 0 {
				m.DeliverAt = m.PublishTime + delay.Milliseconds()
			}
			c.Publish(m, t.body)
			c.read()
		}
	}
}

func (c *pulsarClient) consume(s *wire.Subscribe) (move func()) {
	s.Subscription, s.Earliest = c.t.own, true
	c.ask(s)
	c.Send(&wire.Flow{Permits: 10})
	must(c.t.T, c.Err)
	return func() {
		c.t.receiveEventually(func() (any, error) {
			c.read()
			return string(c.Content), nil
		})
	}
}
