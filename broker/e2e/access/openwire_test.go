package access

import (
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/openwire"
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
	conn     *openwire.Conn
	name     string
	serial   int64
	consumer codec.ID // the latest
}

func (t *trial) dialOpenWire() *openwireClient {
	name := fmt.Sprintf("ID:%s-%d:1", t.own, t.moves)
	conn, err := openwire.Connect(t.dial("openwire", t.certificate), t.plain.user, t.plain.password, name)
	t.note(t.openwireRefusal(err))
	return &openwireClient{t: t, conn: conn, name: name}
}

func (t *trial) openwireRefusal(err error) error {
	if r, refused := errors.AsType[*openwire.Refusal](err); refused && r.Command == openwire.ConsumerControl {
		return errWithheld
	}
	return refusal[*openwire.Refusal](t, err)
}

func (c *openwireClient) write(command codec.Command) {
	must(c.t.T, c.conn.Write(codec.Append(nil, codec.MaxVersion, command)))
}

// call waits for no response after a failure, because the broker may have closed the connection.
func (c *openwireClient) call(command codec.Command) {
	command.Head().ResponseRequired = true
	if c.t.failure != nil {
		c.write(command)
		return
	}
	c.t.note(c.t.openwireRefusal(c.conn.Call(codec.Append(nil, codec.MaxVersion, command))))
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
		c.t.receiveEventually(func() (any, error) {
			m, err := c.conn.Receive()
			return m.Body, c.t.openwireRefusal(err)
		})
	}
}
