package e2e

import (
	"bytes"
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
)

func testBodies(t *amqp10Fixture) {
	sender, r := t.sender(t.session(1), t.queue), t.receiver(t.session(2), t.queue, nil)
	for _, m := range []*amqp.Message{
		{Value: "text", Properties: &amqp.MessageProperties{
			MessageID: uint64(7), CorrelationID: amqp.UUID{1}, UserID: []byte("operator"), ReplyToGroupID: new("g"),
			Subject: new(strings.Repeat("s", 300)), ReplyTo: new("/queues/%"), AbsoluteExpiryTime: new(time.Unix(1<<32, 0)),
		}},
		{Data: [][]byte{bytes.Repeat([]byte("large"), 100_000)}, Footer: amqp.Annotations{"x-sum": int32(1)}},
		{Data: [][]byte{{1}, {2}}, ApplicationProperties: map[string]any{"n": uint64(math.MaxUint64)}},
		{Sequence: [][]any{{"a", uint16(1)}}, Annotations: amqp.Annotations{"x-opt-own": "kept"}},
		{Value: map[string]any{"nan": math.NaN()}}, {Value: map[string]any{strings.Repeat("k", 300): "v"}},
		{Value: []int32{1, 2}}, {Value: ""}, {ApplicationProperties: map[string]any{"CC": "no body"}},
	} {
		want, err := m.MarshalBinary()
		t.must(err)
		t.must(sender.Send(t.ctx, m, nil))
		m, err = r.Receive(t.ctx, nil)
		t.must(err)
		m.Header = nil
		got, err := m.MarshalBinary()
		t.must(errors.Join(err, r.AcceptMessage(t.ctx, m)))
		t.equal(string(got), string(want))
	}
}

func testOutcomes(t *amqp10Fixture) {
	s := t.session(1)
	t.send(s, t.queue, "a")
	r := t.receiver(s, t.queue, nil)
	after := func(failures uint32) *amqp.Message {
		t.Helper()
		m := t.receive(r, "a")
		t.equal(m.Header.DeliveryCount, failures)
		return m
	}
	t.must(r.ReleaseMessage(t.ctx, after(0)))
	t.must(r.ModifyMessage(t.ctx, after(0), nil))
	t.must(r.ModifyMessage(t.ctx, after(0), &amqp.ModifyMessageOptions{DeliveryFailed: true}))
	after(1)
	t.must(r.Close(t.ctx))
	r = t.receiver(s, t.queue, nil)
	t.must(r.RejectMessage(t.ctx, after(2), nil))
	t.send(s, t.queue, "b")
	t.must(r.ModifyMessage(t.ctx, t.receive(r, "b"), &amqp.ModifyMessageOptions{UndeliverableHere: true}))
	t.accept(t.receiver(s, "ActiveMQ.DLQ", nil), "a", "b")
}

func testSettleModes(t *amqp10Fixture) {
	s := t.session(2)
	sender, err := s.NewSender(t.ctx, t.queue, &amqp.SenderOptions{SettlementMode: amqp.SenderSettleModeSettled.Ptr()})
	t.must(err)
	for _, o := range []*amqp.ReceiverOptions{
		{SettlementMode: amqp.ReceiverSettleModeSecond.Ptr()},
		{RequestedSenderSettleMode: amqp.SenderSettleModeSettled.Ptr()},
	} {
		t.must(sender.Send(t.ctx, &amqp.Message{Value: "a"}, nil))
		r := t.receiver(s, t.queue, o)
		t.accept(r, "a")
		t.must(r.Close(t.ctx))
		t.holds(s)
	}
}

func testDrain(t *amqp10Fixture) {
	s := t.session(3)
	t.send(s, t.queue, "a", "b", "c")
	r := t.receiver(s, t.queue, &amqp.ReceiverOptions{Credit: -1})
	t.must(r.IssueCredit(2))
	t.accept(r, "a", "b")
	t.holds(s, "c")
	t.must(r.IssueCredit(5))
	t.send(s, t.queue, "d")
	t.accept(r, "d")
	t.must(r.DrainCredit(t.ctx, nil))
	t.holds(s) // the drained link takes nothing
}

func selecting(text string) *amqp.ReceiverOptions {
	return &amqp.ReceiverOptions{Filters: []amqp.LinkFilter{amqp.NewSelectorFilter(text)}}
}

func testSelectors(t *amqp10Fixture) {
	s := t.session(1)
	t.send(s, t.queue, "a", "b")
	_, err := s.NewReceiver(t.ctx, t.queue, selecting("text ="))
	t.refused(err, amqp.ErrCondInvalidField)
	t.accept(t.receiver(s, t.queue, selecting("text = 'b'")), "b")
	t.holds(s, "a")
}

func testReplies(t *amqp10Fixture) {
	r := t.receiver(t.session(1), "", &amqp.ReceiverOptions{DynamicAddress: true})
	relay := t.sender(t.session(2), "")
	reply := &amqp.Message{Value: "reply", Properties: &amqp.MessageProperties{To: new(r.Address())}}
	t.must(relay.Send(t.ctx, reply, nil))
	t.accept(r, "reply")
	t.must(r.Close(t.ctx))
	t.refused(relay.Send(t.ctx, reply, nil), amqp.ErrCondNotFound)
	t.refused(relay.Send(t.ctx, &amqp.Message{Value: "to nowhere"}, nil), amqp.ErrCondNotFound)
}

func testDelay(t *amqp10Fixture) {
	s := t.session(1)
	sender, r, began := t.sender(s, t.queue), t.receiver(s, t.queue, nil), time.Now()
	t.must(sender.Send(t.ctx, &amqp.Message{Value: "a", Annotations: amqp.Annotations{"x-opt-delivery-delay": 500}}, nil))
	if t.accept(r, "a"); time.Since(began) < 490*time.Millisecond {
		t.Errorf("the message came after %v", time.Since(began))
	}
}

func testAddresses(t *amqp10Fixture) {
	s := t.session(2)
	t.send(s, "/queues/a%20b", "a")
	t.accept(t.receiver(s, "queue://a b", nil), "a")
	r := t.receiver(s, "prices.>", &amqp.ReceiverOptions{SourceCapabilities: []string{"topic"}})
	t.send(s, "/exchanges/amq.topic/prices.eur", "b")
	t.send(s, "topic://prices.usd", "c")
	t.accept(r, "b", "c")
	_, err := s.NewSender(t.ctx, "/queues/%", nil)
	t.refused(err, amqp.ErrCondInvalidField)
}

// testPipelining needs more than the first credit.
func testPipelining(t *amqp10Fixture) {
	sender := t.sender(t.session(1), t.queue)
	var texts []string
	var receipts []amqp.SendReceipt
	for i := range 2500 {
		receipt, err := sender.SendWithReceipt(t.ctx, &amqp.Message{Value: strconv.Itoa(i)}, nil)
		t.must(err)
		texts, receipts = append(texts, strconv.Itoa(i)), append(receipts, receipt)
	}
	for _, receipt := range receipts {
		state, err := receipt.Wait(t.ctx)
		t.must(err)
		t.equal(state, &amqp.StateAccepted{})
	}
	t.accept(t.receiver(t.session(2), t.queue, &amqp.ReceiverOptions{Credit: 500}), texts...)
}

func testSizes(t *amqp10Fixture) {
	s, long := t.session(1), strings.Repeat("x", 200<<10)
	err := t.sender(s, t.queue).Send(t.ctx, &amqp.Message{ApplicationProperties: map[string]any{"p": long}}, nil)
	t.refused(err, amqp.ErrCondMessageSizeExceeded)
	t.send(s, t.queue, long[:1000])
	_, err = t.receiver(s, t.queue, &amqp.ReceiverOptions{MaxMessageSize: 500}).Receive(t.ctx, nil)
	t.refused(err, amqp.ErrCondMessageSizeExceeded)
	t.holds(s, long[:1000])
}

func (t *amqp10Fixture) logIn(sasl amqp.SASLType) (*amqp.Session, error) {
	return t.dial(2, amqp.ConnOptions{TLSConfig: t.c.uncertified, SASLType: sasl})
}

func testLogins(t *amqp10Fixture) {
	for i, sasl := range []amqp.SASLType{nil, amqp.SASLTypeAnonymous(), amqp.SASLTypePlain("grace", "wrong")} {
		if _, err := t.logIn(sasl); err == nil {
			t.Errorf("login %d succeeded", i)
		}
	}
	for mechanism, want := range map[codec.Symbol]uint32{"EXTERNAL": 1, "ANONYMOUS": 1, "PLAIN": 0} {
		w := t.connect(t.c.uncertified, codec.SASLHeader)
		w.expect(codec.SASLMechanisms)
		if w.send(codec.SASLInit, mechanism); mechanism == "PLAIN" {
			w.expect(codec.SASLChallenge)
			w.send(codec.SASLResponse, []byte("\x00grace\x00secret"))
		}
		t.equal(w.expect(codec.SASLOutcome).Uint(9), want)
	}
}

func testACLs(t *amqp10Fixture) {
	operator := t.session(1)
	t.send(operator, t.queue, "private")
	s, err := t.logIn(amqp.SASLTypePlain("grace", "secret"))
	t.must(err)
	for _, address := range []string{t.queue, "topic://private"} {
		_, err = s.NewReceiver(t.ctx, address, nil)
		t.refused(err, amqp.ErrCondUnauthorizedAccess)
	}
	for _, p := range []*amqp.MessageProperties{
		{To: &t.queue}, {To: new("topic://private")}, {To: new("grace"), UserID: []byte("operator")},
	} {
		t.refused(t.sender(s, "").Send(t.ctx, &amqp.Message{Properties: p}, nil), amqp.ErrCondUnauthorizedAccess)
	}
	t.send(s, "grace", "own")
	t.accept(t.receiver(s, "grace", nil), "own")
	t.holds(operator, "private")
}

func testTenants(t *amqp10Fixture) {
	operator := t.session(1)
	tenant, err := t.logIn(amqp.SASLTypePlain("ada@acme", "secret"))
	t.must(err)
	r := t.receiver(tenant, "topic://tenants", nil)
	for _, address := range []string{t.queue, "topic://tenants"} {
		t.send(operator, address, "operator's")
		t.send(tenant, address, "tenant's")
	}
	t.accept(r, "tenant's")
	t.holds(tenant, "tenant's")
	t.holds(operator, "operator's")
}

func testFailover(t *amqp10Fixture) {
	t.send(t.session(1), t.queue, "a")
	topic, err := t.c.admin.DescribeTopic(t.ctx, t.queue)
	t.must(err)
	leader := api.BrokerID(topic.Partitions[0].Leader)
	s := t.session(leader%3 + 1)
	r := t.receiver(s, t.queue, nil)
	m := t.receive(r, "a")
	t.c.Crash(leader)
	t.must(r.AcceptMessage(t.ctx, m))
	t.send(s, t.queue, "b")
	t.accept(r, "b")
}
