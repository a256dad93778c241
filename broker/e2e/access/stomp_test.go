package access

import (
	"crypto/tls"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
)

var stompWays = ways{listener: "stomp", in: []path{
	{name: "SEND", kinds: anyAMQP, open: sentTo("ADDRESS")},
	{name: "SEND to its exchange", kinds: anAMQPQueue | aTopic, open: sentTo("/exchange/EXCHANGE/KEY")},
	{name: "scheduled message", kinds: anAMQPQueue | aTopic, open: sentTo("ADDRESS|AMQ_SCHEDULED_DELAY:1")},
	{name: "reply", kinds: aReplyQueue, delegated: true, open: sentTo("ADDRESS")},
	{name: "open transaction", kinds: anyAMQP, open: func(t *trial) func() { return t.stompTransaction(t.address) }},
	{name: "open transaction through an administrator's binding", kinds: aTopic, delegated: true,
		open: func(t *trial) func() {
			t.bindOwnExchange(t.rootAMQP())
			return t.stompTransaction(t.expand("/exchange/OWN/KEY"))
		}},
	{name: "dead letters", kinds: anAMQPQueue | aTopic, after: outlives,
		open: sentTo("OWN|x-message-ttl:0|x-dead-letter-exchange:EXCHANGE|x-dead-letter-routing-key:KEY")},
}, out: []path{
	{name: "SUBSCRIBE", kinds: aSubscription | anyAMQP, open: subscribedTo("ADDRESS")},
	{name: "x-source-topic", kinds: aLog, open: func(t *trial) func() {
		t.grant(t.acl(api.OpAll, api.ResourceGroup, "queue-"+t.own))
		return subscribedTo("/queue/queue-OWN|x-source-topic:KEY")(t)
	}},
	{name: "wildcard", kinds: aTopic, open: subscribedTo("ADDRESS.>")},
	{name: "queue wildcard", kinds: anAMQPQueue, open: func(t *trial) func() {
		below := t.acl(api.OpRead, api.ResourceTopic, t.key+".")
		t.grant(below)
		return subscribedTo("ADDRESS.>")(t)
	}},
	{name: "composite destination", kinds: anAMQPQueue | aTopic, open: subscribedTo("/temp-queue/t,ADDRESS")},
	{name: "composite topic", kinds: aTopic, open: func(t *trial) func() {
		t.grant(t.acl(api.OpRead, api.ResourceTopic, "amq.topic."+t.own))
		return subscribedTo("/topic/OWN,ADDRESS")(t)
	}},
	{name: "SUBSCRIBE to its exchange", kinds: aTopic, open: subscribedTo("/exchange/amq.topic/KEY")},
	{name: "durable subscription", kinds: aTopic, open: subscribedTo("ADDRESS|durable:true|x-queue-name:KEY")},
	{name: "virtual topic", kinds: aTopic, open: subscribedTo("Consumer.own.KEY")},
	{name: "browser", kinds: aSubscription | anAMQPQueue | aTopic, open: func(t *trial) func() {
		queue := t.queue()
		return func() {
			t.frame("SUBSCRIBE|id:b|browser:true|destination:" + queue + "|")
			t.awaitFrame()
			t.frame("UNSUBSCRIBE|id:b|")
		}
	}},
}}

func (t *trial) openSTOMP(config *tls.Config) (*stomp.Conn, error) {
	var user, password string
	if t.sendsPassword(config) {
		user, password = t.plain.user, t.plain.password
	}
	c, err := stomp.Connect(t.dial("stomp", config), user, password, "")
	return c, refusal[*stomp.Refusal](t, err)
}

func (t *trial) dialSTOMP(config *tls.Config) *stomp.Conn {
	c, err := t.openSTOMP(config)
	must(t.T, err)
	return c
}

// frame takes the notation of stomp.Line, and waits for the receipt.
func (t *trial) frame(frame string) {
	if t.failure == nil {
		t.note(refusal[*stomp.Refusal](t, t.stomp().Request(stomp.Line(frame))))
	}
}

func (t *trial) awaitFrame() {
	t.receiveEventually(func() (any, error) {
		m, err := t.stomp().Receive()
		if err != nil {
			return nil, refusal[*stomp.Refusal](t, err)
		}
		return m, nil
	})
}

func (t *trial) expand(template string) string {
	return strings.NewReplacer("ADDRESS", t.address, "EXCHANGE", t.exchange, "KEY", t.key, "OWN", t.own).Replace(template)
}

func sentTo(template string) func(*trial) func() {
	return func(t *trial) func() {
		return func() { t.frame("SEND|destination:" + t.expand(template) + "|" + t.body) }
	}
}

func (t *trial) stompTransaction(address string) (move func()) {
	return t.ahead(func(body string) {
		t.frame("BEGIN|transaction:t|")
		t.frame("SEND|transaction:t|destination:" + address + "|" + body)
	}, func() { t.frame("COMMIT|transaction:t|") })
}

func subscribedTo(template string) func(*trial) func() {
	return func(t *trial) func() {
		t.frame("SUBSCRIBE|id:s|destination:" + t.expand(template) + "|")
		return t.awaitFrame
	}
}

// queue returns the queue that has the destination's messages. For a JMS topic, it is that of a virtual topic.
func (t *trial) queue() string {
	if t.kind != aTopic {
		return t.key
	}
	t.subscribeAsRoot("Consumer.root." + t.key)
	return "Consumer.root." + t.key
}

func (t *trial) subscribeAsRoot(to string) {
	root := t.dialSTOMP(t.broker.root)
	must(t.T, root.Request(stomp.Line("SUBSCRIBE|id:s|destination:"+to+"|")))
	must(t.T, root.Request(stomp.Line("DISCONNECT|")))
}

// foreignSubscription returns the topic that stores a new durable subscription of the administrator.
func (t *trial) foreignSubscription() string {
	t.subscribeAsRoot(t.address + "|durable:true|x-queue-name:" + t.own)
	topics, err := t.broker.ListTopics(t.ctx, false)
	must(t.T, err)
	for _, topic := range topics {
		if strings.HasPrefix(topic.Name, "jms.subscription.-."+t.own+".") {
			return topic.Name
		}
	}
	t.Fatal("the subscription has no topic")
	return ""
}
