package e2e

import (
	"bytes"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/Azure/go-amqp"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
)

func testOpen(t *amqp10Fixture) {
	open := func() (*amqp10Wire, codec.Value) {
		w := t.connect(t.c.certified, codec.AMQPHeader)
		w.send(codec.Open, "sole", nil, nil, nil, uint32(100), nil, nil, nil, codec.Symbol("sole-connection-for-container"))
		return w, w.expect(codec.Open).Skip(9).Next().Lookup("amqp:connection-establishment-failed")
	}
	w, failed := open()
	t.equal(failed.Scalar(), nil)
	w.expect(0) // a heartbeat
	w, failed = open()
	t.equal(failed.Scalar(), true)
	t.equal(condition(w.expect(codec.Close).Next()), "amqp:invalid-field")
}

func testWindow(t *amqp10Fixture) {
	text := strings.Repeat("x", 1000)
	t.send(t.session(1), t.queue, text)
	w := t.begin()
	w.attachReceiver("r", codec.Source.With(t.queue))
	w.send(codec.Flow, zero, zero, zero, plenty, zero, zero, one)
	var got []byte
	for seen, more := zero, true; more; seen++ {
		w.send(codec.Flow, seen, zero, zero, plenty, nil, nil, nil, nil, nil, true)
		w.expect(codec.Flow) // and no transfer
		w.send(codec.Flow, seen, one, zero, plenty)
		f := w.expect(codec.Transfer)
		got, more = append(got, f.Payload...), f.Skip(5).Bool()
	}
	t.equal(bytes.HasSuffix(got, body(text)), true)
	w.send(codec.Disposition, true, zero, uint32(math.MaxInt32), true, codec.Accepted.With())
	w.detach(true)
	t.holds(t.session(1))
}

func testBrowser(t *amqp10Fixture) {
	s, w := t.session(1), t.begin()
	t.send(s, t.queue, "a", "b")
	w.attachReceiver("r", codec.Source.With(t.queue, nil, nil, nil, nil, nil, codec.Symbol("copy")))
	w.send(codec.Flow, zero, plenty, zero, plenty, zero, zero, one)
	t.equal(w.expect(codec.Transfer).Skip(4).Bool(), false) // unsettled
	w.send(codec.Disposition, true, zero, zero, false, codec.Accepted.With())
	t.equal(w.expect(codec.Disposition).Skip(3).Bool(), true)
	w.drain(w.drain(1, "b"))
	t.holds(s, "a", "b")
}

func testAMQP10Subscriptions(t *amqp10Fixture) {
	const topic = "topic://news"
	s, w := t.session(1), t.begin()
	filters := codec.Map{codec.Symbol("no-local"), codec.NoLocalFilter.With()}
	w.attachReceiver("daily", codec.Source.With(topic, uint32(2), codec.Symbol("never"), nil, nil, nil, nil, filters))
	w.detach(false)
	w.attachSender(1, codec.Target.With(topic))
	w.deliver(1, body("local"), nil, codec.Accepted)
	t.send(s, topic, "a")
	t.equal(w.attachReceiver("daily", nil).IsNull(), false)
	w.drain(0, "a")
	w.detach(true)
	t.equal(w.attachReceiver("daily", nil).IsNull(), true)
	t.equal(condition(w.expect(codec.Detach).Skip(2).Next()), "amqp:not-found")

	shared := &amqp.ReceiverOptions{Name: "team|global-volatile1", SourceCapabilities: []string{"shared", "global"}}
	r := t.receiver(s, topic, shared)
	t.send(s, topic, "b", "c")
	t.receive(r, "b")
	shared.Name = "team|global-volatile2"
	t.receive(t.receiver(t.session(2), topic, shared), "c")
}

func testAMQP10Transactions(t *amqp10Fixture) {
	const sender, coordinator = 1, 2
	s, w := t.session(1), t.begin()
	t.send(s, t.queue, "in")
	w.attachReceiver("r", codec.Source.With(t.queue))
	w.attachSender(sender, codec.Target.With(t.queue))
	w.attachSender(coordinator, codec.Coordinator.With())
	control := func(request codec.Value, want codec.Descriptor) codec.Value {
		t.Helper()
		return w.deliver(coordinator, body(request), nil, want)
	}
	t.equal(condition(control(codec.Declare.With([]byte("xid")), codec.Rejected)), "amqp:not-implemented")
	var count uint32
	for delivery, end := range []string{"rollback", "bad message", "commit"} {
		id := control(codec.Declare.With(), codec.Declared)
		count = w.drain(count, "in")
		w.send(codec.Disposition, true, uint32(delivery), nil, true, codec.TransactionalState.With(id, codec.Accepted.With()))
		w.deliver(sender, body(end), codec.TransactionalState.With(id), codec.Accepted)
		if end == "bad message" {
			w.deliver(sender, []byte{1}, codec.TransactionalState.With(id), codec.Rejected)
			t.equal(condition(control(codec.Discharge.With(id), codec.Rejected)), "amqp:transaction:rollback")
		} else {
			control(codec.Discharge.With(id, end == "rollback"), codec.Accepted)
		}
		t.equal(condition(control(codec.Discharge.With(id), codec.Rejected)), "amqp:transaction:unknown-id")
	}
	w.send(codec.Close)
	w.expect(codec.Close)
	t.holds(s, "commit")
}

// testDroppedMessages loses a message of a transaction together with its link.
func testDroppedMessages(t *amqp10Fixture) {
	const good, coordinator = 1, 2
	w := t.begin()
	w.attachSender(good, codec.Target.With(t.queue))
	w.attachSender(coordinator, codec.Coordinator.With())
	for _, fault := range []string{"incomplete", "too large", "detached"} {
		id := w.deliver(coordinator, body(codec.Declare.With()), nil, codec.Declared)
		state := codec.TransactionalState.With(id)
		w.deliver(good, body(fault), state, codec.Accepted)
		part := transfer(make([]byte, 100<<10), zero, w.deliveries, []byte{1}, zero, false, true, nil, state)
		w.deliveries++
		switch fault {
		case "incomplete":
			w.attachSender(0, codec.Target.With(t.queue))
			w.write(part)
			w.detach(true)
		case "too large":
			w.attachSender(0, codec.Target.With(t.queue))
			w.write(bytes.Repeat(part, 170))
			w.expect(codec.Detach)
		case "detached":
			w.write(part)
		}
		refusal := w.deliver(coordinator, body(codec.Discharge.With(id)), nil, codec.Rejected)
		t.equal(condition(refusal), "amqp:transaction:rollback")
	}
	t.holds(t.session(1))
}

func testBadFrames(t *amqp10Fixture) {
	for want, frames := range map[string][][]byte{
		"amqp:connection:framing-error": {
			[]byte("\xff\xff\xff\xff\x02\x00\x00\x00"), []byte("\x00\x00\x00\x04\x02\x00\x00\x00"),
			[]byte("\x00\x00\x00\x08\x01\x00\x00\x00"), codec.AppendFrame(nil, 9999, 0, codec.Begin, nil, one, one, one),
		},
		"amqp:decode-error": {
			frame(codec.Attach), frame(codec.Flow, "text"), frame(codec.Transfer, one),
			frame(codec.End, codec.Value(make([]byte, 100_000))), []byte("\x00\x00\x00\x09\x02\x00\x00\x00\x40"),
		},
		"amqp:illegal-state": {frame(codec.Open, "again"), frame(codec.Begin),
			codec.AppendFrame(nil, 7, 0, codec.End)},
		"amqp:invalid-field":         {frame(codec.Disposition, true, one, zero, true)},
		"amqp:session:handle-in-use": {frame(codec.Attach, "again", one, true)},
		"amqp:frame-size-too-small": {frame(codec.Attach, strings.Repeat("n", 600), zero, false, nil, nil, nil,
			codec.Target.With())},
	} {
		for _, b := range frames {
			w := t.begin()
			w.attachSender(1, codec.Target.With())
			w.write(b)
			t.equal(condition(w.expect(codec.Close).Next()), want)
		}
	}
	w := t.begin()
	w.send(codec.Transfer, one, zero)
	t.equal(condition(w.expect(codec.End).Next()), "amqp:session:unattached-handle")
}

func testBadMessages(t *amqp10Fixture) {
	w := t.begin()
	w.attachSender(1, codec.Target.With(t.queue))
	for _, b := range [][]byte{
		[]byte("plain"), slices.Concat(body(nil), body(nil)), slices.Concat(body(nil), codec.Header.With()),
		codec.Header.With("text"), codec.Data.Append(nil, "text"),
	} {
		t.equal(condition(w.deliver(1, b, nil, codec.Rejected)), "amqp:decode-error")
	}
	w.write(transfer(body("aborted"), one, w.deliveries, []byte{1}, zero, false, true))
	w.send(codec.Transfer, one, nil, nil, nil, nil, nil, nil, nil, nil, true)
	w.deliveries++
	w.deliver(1, body("good"), nil, codec.Accepted)

	part := transfer(make([]byte, 100<<10), one, w.deliveries, []byte{1}, zero, false, true)
	w.write(bytes.Repeat(part, 170))
	t.equal(condition(w.expect(codec.Detach).Skip(2).Next()), "amqp:link:message-size-exceeded")

	w.attachSender(0, codec.Target.With(t.queue))
	w.write(transfer([]byte("settled"), zero, w.deliveries+1, []byte{1}, zero, true))
	t.equal(condition(w.expect(codec.Detach).Skip(2).Next()), "amqp:decode-error")
	t.holds(t.session(1), "good")
}

// testMutations changes, drops and repeats the frames of a valid exchange. Each must end with an orderly close.
func testMutations(t *amqp10Fixture) {
	const two = uint32(2)
	id := []byte{7: 1}
	inTx, topic := codec.TransactionalState.With(id, codec.Accepted.With()), "topic://mutations"
	frames := [][]byte{
		frame(codec.Attach, "r", zero, true, nil, nil, codec.Source.With(topic)),
		frame(codec.Attach, "s", one, false, nil, nil, nil, codec.Target.With(topic)),
		frame(codec.Attach, "c", two, false, nil, nil, nil, codec.Coordinator.With()),
		frame(codec.Flow, zero, one, zero, plenty, zero, zero, plenty, nil, false, true),
		transfer(body(make([]byte, 600)), one, zero), transfer(body(codec.Declare.With()), two, one),
		transfer(body("b"), one, two, nil, nil, nil, nil, nil, inTx), frame(codec.Detach, one),
		frame(codec.Disposition, true, zero, plenty, false, inTx), transfer(body(codec.Discharge.With(id)), two, plenty),
		frame(codec.Detach, zero, true), frame(codec.End),
	}
	for seed := range uint64(30) {
		random, w := rand.New(rand.NewPCG(seed, 0)), t.begin()
		var script []byte
		for _, f := range frames {
			switch f = slices.Clone(f); random.IntN(12) {
			case 0:
				f = frames[random.IntN(len(frames))]
			case 1:
				f[4+random.IntN(len(f)-4)] ^= 1 << random.IntN(8)
			}
			script = append(script, f...)
		}
		w.write(append(script, frame(codec.Close)...))
		t.must(w.nc.CloseWrite())
		replies, _ := io.ReadAll(w.nc)
		if !bytes.Contains(replies, codec.Close.With()[:3]) || bytes.Contains(replies, []byte("internal-error")) {
			t.Errorf("seed %d: the broker replied %q", seed, replies)
		}
	}
}
