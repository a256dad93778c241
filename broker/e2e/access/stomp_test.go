package access

import (
	"bufio"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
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

// stompClient takes a frame on one line, with "|" between its command, its headers and its body.
type stompClient struct {
	t        *trial
	conn     net.Conn
	in       *bufio.Reader
	messages []string // those that arrived before a receipt
}

func (t *trial) openSTOMP(config *tls.Config) (*stompClient, error) {
	conn := t.dial("stomp", config)
	c := &stompClient{t: t, conn: conn, in: bufio.NewReader(conn)}
	frame := "CONNECT|accept-version:1.2|"
	if t.sendsPassword(config) {
		frame += "login:" + t.plain.user + "|passcode:" + t.plain.password + "|"
	}
	return c, c.ask(frame)
}

func (t *trial) dialSTOMP(config *tls.Config) *stompClient {
	c, err := t.openSTOMP(config)
	must(t.T, err)
	return c
}

func (c *stompClient) read() (string, error) {
	frame, err := c.in.ReadString(0)
	must(c.t.T, err)
	frame = strings.TrimLeft(frame, "\n")
	if strings.HasPrefix(frame, "ERROR") {
		return "", errors.New(frame)
	}
	return frame, nil
}

// ask waits for the broker's answer.
func (c *stompClient) ask(frame string) error {
	i := strings.LastIndex(frame, "|")
	_, err := io.WriteString(c.conn, strings.ReplaceAll(frame[:i], "|", "\n")+"\nreceipt:r\n\n"+frame[i+1:]+"\x00")
	must(c.t.T, err)
	for {
		reply, err := c.read()
		if !strings.HasPrefix(reply, "MESSAGE") {
			return err
		}
		c.messages = append(c.messages, reply)
	}
}

func (t *trial) frame(frame string) {
	if t.failure == nil {
		t.note(t.stomp().ask(frame))
	}
}

func (t *trial) awaitFrame() {
	c := t.stomp()
	if !t.hasMessage(strings.Join(c.messages, "")) {
		t.receiveEventually(func() (any, error) { return c.read() })
	}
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
	must(t.T, root.ask("SUBSCRIBE|id:s|destination:"+to+"|"))
	must(t.T, root.ask("DISCONNECT|"))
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
