package access

import (
	"fmt"
	"net"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

var openwireWays = ways{listener: "openwire", in: []path{
	{name: "send", kinds: anAMQPQueue | aTopic, open: sentOverOpenWire(unchanged)},
	{name: "scheduled message", kinds: anAMQPQueue | aTopic, open: sentOverOpenWire(func(_ *trial, m *codec.Message) {
		m.Properties = codec.AppendMap(nil, map[string]any{"AMQ_SCHEDULED_DELAY": int64(1)}, false)
	})},
	{name: "composite destination", kinds: anAMQPQueue | aTopic, open: sentOverOpenWire(func(t *trial, m *codec.Message) {
		m.Destination.Name = "queue://" + t.own + "," + m.Destination.String()
	})},
	{name: "BCC", kinds: aTopic, open: sentOverOpenWire(blindCopy)},
	{name: "open transaction", kinds: anAMQPQueue | aTopic, open: openwireTransaction(unchanged)},
	{name: "open transaction with BCC", kinds: aTopic, open: openwireTransaction(blindCopy)},
}, out: []path{
	{name: "consumer", kinds: aSubscription | anAMQPQueue | aTopic, open: func(t *trial) func() {
		return t.dialOpenWire().consume(t.jms(), codec.ConsumerInfo{Prefetch: 10})
	}},
	{name: "durable subscriber", kinds: aTopic, open: func(t *trial) func() {
		return t.dialOpenWire().consume(t.jms(), codec.ConsumerInfo{Prefetch: 10, Subscription: "s"})
	}},
	{name: "pull", kinds: aSubscription | anAMQPQueue, open: func(t *trial) func() {
		c := t.dialOpenWire()
		receive := c.consume(t.jms(), codec.ConsumerInfo{})
		consumer := c.consumer
		return func() {
			c.write(&codec.MessagePull{Consumer: consumer})
			receive()
		}
	}},
	{name: "browser", kinds: aSubscription | anAMQPQueue | aTopic, open: func(t *trial) func() {
		queue := jms.Destination{Kind: jms.Queue, Name: t.queue()}
		return func() { t.dialOpenWire().consume(queue, codec.ConsumerInfo{Browser: true, Prefetch: 10})() }
	}},
}}

func (t *trial) jms() jms.Destination {
	if t.kind == aTopic {
		return jms.Destination{Kind: jms.Topic, Name: t.key}
	}
	return jms.Destination{Kind: jms.Queue, Name: t.key}
}

type openwireClient struct {
	t        *trial
	conn     net.Conn
	name     string
	serial   int64
	consumer codec.ID // the latest
	contents string   // of all messages so far
}

func (t *trial) dialOpenWire() *openwireClient {
	name := fmt.Sprintf("ID:%s-%d:1", t.own, t.moves)
	c := &openwireClient{t: t, conn: t.dial("openwire", t.certificate), name: name}
	c.write(&codec.WireFormatInfo{Version: codec.MaxVersion, Options: codec.AppendMap(nil, nil, false)})
	c.call(&codec.ConnectionInfo{ID: codec.ID{Type: codec.ConnectionID, Connection: name}, ClientID: name,
		User: t.plain.user, Password: t.plain.password})
	return c
}

func (c *openwireClient) write(command codec.Command) {
	must(c.t.T, errorOf(c.conn.Write(codec.Append(nil, codec.MaxVersion, command))))
}

// read handles the next command, and reports whether it is a response.
func (c *openwireClient) read() (response bool) {
	command, err := codec.Decode(c.t.readFrame(c.conn), codec.MaxVersion)
	must(c.t.T, err)
	switch command := command.(type) {
	case *codec.Response:
		return true
	case *codec.ExceptionResponse:
		c.t.note(fmt.Errorf("%v", command.Exception))
	case *codec.ConnectionError:
		c.t.note(fmt.Errorf("%v", command.Exception))
	case *codec.ConsumerControl: // it closes the consumer
		c.t.note(errWithheld)
	case *codec.MessageDispatch:
		c.contents += string(command.Message.Content)
	}
	return false
}

func (c *openwireClient) call(command codec.Command) {
	c.serial++
	*command.Head() = codec.Header{CommandID: int32(c.serial), ResponseRequired: true}
	c.write(command)
	for answered := false; !answered && c.t.failure == nil; {
		answered = c.read()
	}
}

func (c *openwireClient) id(kind byte) codec.ID {
	c.serial++
	return codec.ID{Type: kind, Connection: c.name, Session: 1, Value: c.serial}
}

func (c *openwireClient) message(body string) *codec.Message {
	producer := c.id(codec.ProducerID)
	return &codec.Message{
		Kind: codec.BytesMessage, Producer: producer, ID: codec.MessageID{Producer: producer, Sequence: 1},
		Destination: c.t.jms(), Persistent: true, Priority: 4, Content: []byte(body),
	}
}

func sentOverOpenWire(change func(*trial, *codec.Message)) func(*trial) func() {
	return func(t *trial) func() {
		c := t.dialOpenWire()
		return func() {
			m := c.message(t.body)
			change(t, m)
			c.call(m)
		}
	}
}

func unchanged(*trial, *codec.Message) {}

func blindCopy(t *trial, m *codec.Message) {
	m.Destination.Name = t.own
	m.Properties = codec.AppendMap(nil, map[string]any{"BCC": []any{t.key}}, false)
}

func openwireTransaction(change func(*trial, *codec.Message)) func(*trial) func() {
	return func(t *trial) func() {
		c, id := t.dialOpenWire(), codec.TransactionID{Type: codec.LocalTransaction}
		return t.ahead(func(body string) {
			id.Value++
			c.call(&codec.TransactionInfo{Transaction: id, Operation: codec.Begin})
			m := c.message(body)
			m.Transaction = id
			change(t, m)
			c.call(m)
		}, func() { c.call(&codec.TransactionInfo{Transaction: id, Operation: codec.Commit}) })
	}
}

func (c *openwireClient) consume(from jms.Destination, info codec.ConsumerInfo) (move func()) {
	c.consumer = c.id(codec.ConsumerID)
	info.ID, info.Destination = c.consumer, from
	c.call(&info)
	return func() {
		for c.t.failure == nil && !c.t.hasMessage(c.contents) {
			c.read()
		}
	}
}
