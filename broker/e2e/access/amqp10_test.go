package access

import (
	"fmt"
	"io"
	"net"

	"github.com/Azure/go-amqp"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
)

var amqp10Ways = ways{listener: "amqp", in: []path{
	{name: "sender", kinds: anAMQPQueue | aTopic, open: func(t *trial) func() {
		return t.sender(t.jms().String(), amqp.Message{})
	}},
	{name: "sender to its exchange", kinds: aTopic | anExchange, open: func(t *trial) func() {
		return t.sender("/exchanges/"+t.exchange+"/"+t.key, amqp.Message{})
	}},
	{name: "anonymous sender", kinds: anAMQPQueue | aTopic, open: func(t *trial) func() {
		return t.sender("", amqp.Message{Properties: &amqp.MessageProperties{To: new(t.jms().String())}})
	}},
	{name: "scheduled message", kinds: anAMQPQueue, open: func(t *trial) func() {
		return t.sender(t.jms().String(), amqp.Message{Annotations: amqp.Annotations{"x-opt-delivery-delay": 1}})
	}},
	{name: "open transaction", kinds: anAMQPQueue | aTopic, open: amqp10Transaction},
}, out: []path{
	{name: "receiver", kinds: aSubscription | anAMQPQueue | aTopic, open: func(t *trial) func() {
		return t.receiver(t.jms().String(), amqp.ReceiverOptions{})
	}},
	{name: "durable subscription", kinds: aTopic, open: func(t *trial) func() {
		return t.receiver(t.jms().String(), amqp.ReceiverOptions{
			Name: "s", SourceDurability: amqp.DurabilityUnsettledState, SourceExpiryPolicy: amqp.ExpiryPolicyNever,
		})
	}},
	{name: "shared subscription", kinds: aTopic, open: func(t *trial) func() {
		return t.receiver(t.jms().String(),
			amqp.ReceiverOptions{Name: "s", SourceCapabilities: []string{"topic", "shared"}})
	}},
}}

func (t *trial) openAMQP10() (*amqp.Conn, error) {
	login := amqp.SASLTypeExternal("")
	if t.sendsPassword(t.certificate) {
		login = amqp.SASLTypePlain(t.plain.user, t.plain.password)
	}
	return amqp.NewConn(t.ctx, t.dial("amqp", t.certificate), &amqp.ConnOptions{SASLType: login, ContainerID: t.own})
}

func (t *trial) session() *amqp.Session {
	conn, err := t.openAMQP10()
	must(t.T, err)
	t.Cleanup(func() { _ = conn.Close() })
	s, err := conn.NewSession(t.ctx, nil)
	must(t.T, err)
	return s
}

func (t *trial) sender(address string, m amqp.Message) (move func()) {
	s, err := t.session().NewSender(t.ctx, address, nil)
	t.note(err)
	return func() {
		m.Data = [][]byte{[]byte(t.body)}
		t.note(s.Send(t.ctx, &m, nil))
	}
}

func (t *trial) receiver(address string, options amqp.ReceiverOptions) (move func()) {
	options.Credit = 10
	r, err := t.session().NewReceiver(t.ctx, address, &options)
	t.note(err)
	return func() {
		t.receiveEventually(func() (any, error) {
			m, err := r.Receive(t.ctx, nil)
			if err != nil {
				return nil, err
			}
			return fmt.Sprintf("%s %v", m.Data, m.Value), nil
		})
	}
}

// framer sends single frames, because the client library has no transactions.
type framer struct {
	t          *trial
	conn       net.Conn
	deliveries uint32
}

func (f *framer) send(payload []byte, d codec.Descriptor, fields ...any) {
	must(f.t.T, errorOf(f.conn.Write(append(codec.AppendFrame(nil, 0, len(payload), d, fields...), payload...))))
}

func (f *framer) exchange(header string) {
	must(f.t.T, errorOf(io.WriteString(f.conn, header)))
	must(f.t.T, errorOf(io.ReadFull(f.conn, make([]byte, len(header)))))
}

func (f *framer) logIn() {
	f.exchange(codec.SASLHeader)
	f.send(nil, codec.SASLInit, codec.Symbol("PLAIN"), []byte("\x00"+f.t.plain.user+"\x00"+f.t.plain.password))
	for range 2 { // the mechanisms and the outcome
		must(f.t.T, errorOf(codec.ReadFrame(f.conn, 1<<16, func(int) error { return nil })))
	}
}

// deliver sends a value, and returns the first field of its outcome.
func (f *framer) deliver(handle uint32, value any, state codec.Value) codec.Value {
	f.send(codec.AMQPValue.Append(nil, value), codec.Transfer, handle, f.deliveries, []byte{1}, uint32(0), false, false,
		nil, state)
	f.deliveries++
	for {
		frame, err := codec.ReadFrame(f.conn, 1<<16, func(int) error { return nil })
		must(f.t.T, err)
		switch frame.Kind {
		case codec.Detach:
			f.t.note(fmt.Errorf("%q", frame.Skip(2).Next()))
			return nil
		case codec.Disposition:
			return f.outcome(frame.Skip(4).Next())
		}
	}
}

func (f *framer) outcome(state codec.Value) codec.Value {
	kind, fields := state.Composite()
	if kind == codec.TransactionalState {
		return f.outcome(fields.Skip(1).Next())
	}
	first := fields.Next()
	if kind == codec.Rejected {
		f.t.note(fmt.Errorf("%q", first))
	}
	return first
}

func amqp10Transaction(t *trial) func() {
	const coordinator, sender, zero, plenty = uint32(0), uint32(1), uint32(0), uint32(1 << 20)
	f := &framer{t: t, conn: t.dial("amqp", t.certificate)}
	if t.sendsPassword(t.certificate) {
		f.logIn()
	}
	f.exchange(codec.AMQPHeader)
	f.send(nil, codec.Open, t.own)
	f.send(nil, codec.Begin, nil, zero, plenty, plenty)
	f.send(nil, codec.Attach, "c", coordinator, false, nil, nil, nil, codec.Coordinator.With(), nil, nil, zero)
	f.send(nil, codec.Attach, "s", sender, false, nil, nil, nil, codec.Target.With(t.jms().String()), nil, nil, zero)
	var id codec.Value
	return t.ahead(func(body string) {
		id = f.deliver(coordinator, codec.Declare.With(), nil)
		if t.failure == nil {
			f.deliver(sender, body, codec.TransactionalState.With(id))
		}
	}, func() { f.deliver(coordinator, codec.Discharge.With(id), nil) })
}
