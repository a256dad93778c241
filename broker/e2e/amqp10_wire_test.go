package e2e

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
)

// amqp10Wire is a client that sends single frames on channel 0.
type amqp10Wire struct {
	*amqp10Fixture
	nc         *tls.Conn
	deliveries uint32
}

const zero, one, plenty = uint32(0), uint32(1), uint32(1 << 20)

func frame(d codec.Descriptor, fields ...any) []byte {
	return codec.AppendFrame(nil, 0, 0, d, fields...)
}

func transfer(payload []byte, fields ...any) []byte {
	return append(codec.AppendFrame(nil, 0, len(payload), codec.Transfer, fields...), payload...)
}

func body(v any) []byte { return codec.AMQPValue.Append(nil, v) }

func (t *amqp10Fixture) connect(cfg *tls.Config, header string) *amqp10Wire {
	nc, err := tls.Dial("tcp", t.c.Broker(3).Addr("amqp"), cfg)
	t.must(err)
	t.Cleanup(func() { _ = nc.Close() })
	deadline, _ := t.ctx.Deadline()
	t.must(nc.SetDeadline(deadline))
	w, reply := &amqp10Wire{amqp10Fixture: t, nc: nc}, make([]byte, len(header))
	w.write([]byte(header))
	_, err = io.ReadFull(nc, reply)
	t.must(err)
	t.equal(string(reply), header)
	return w
}

// begin opens a session without SASL, and with the smallest frames.
func (t *amqp10Fixture) begin() *amqp10Wire {
	w := t.connect(t.c.certified, codec.AMQPHeader)
	w.send(codec.Open, t.queue, nil, uint32(512))
	w.send(codec.Begin, nil, zero, plenty, plenty)
	w.expect(codec.Open)
	w.expect(codec.Begin)
	return w
}

func (w *amqp10Wire) write(b []byte) {
	_, err := w.nc.Write(b)
	w.must(err)
}

func (w *amqp10Wire) send(d codec.Descriptor, fields ...any) { w.write(frame(d, fields...)) }

func (w *amqp10Wire) expect(want codec.Descriptor) *codec.Frame {
	w.Helper()
	f, err := codec.ReadFrame(w.nc, 512, func(int) error { return nil })
	if w.must(err); f.Kind != want {
		w.Fatalf("got performative %#x, want %#x: %q %q %q", f.Kind, want, f.Next(), f.Next(), f.Next())
	}
	return &f
}

func condition(e codec.Value) string {
	_, f := e.Composite()
	return f.Text()
}

func (w *amqp10Wire) attachSender(handle uint32, target codec.Value) {
	w.Helper()
	w.send(codec.Attach, fmt.Sprint(handle), handle, false, nil, nil, nil, target, nil, nil, zero)
	w.expect(codec.Attach)
	w.expect(codec.Flow)
}

// attachReceiver uses handle 0, and returns the broker's source.
func (w *amqp10Wire) attachReceiver(name string, source codec.Value) codec.Value {
	w.Helper()
	w.send(codec.Attach, name, zero, true, nil, nil, source)
	return w.expect(codec.Attach).Skip(5).Next()
}

func (w *amqp10Wire) detach(closed bool) {
	w.Helper()
	w.send(codec.Detach, zero, closed)
	w.equal(condition(w.expect(codec.Detach).Skip(2).Next()), "")
}

// drain checks what the receiver gets, and returns its new delivery count.
func (w *amqp10Wire) drain(count uint32, texts ...string) uint32 {
	w.Helper()
	w.send(codec.Flow, zero, plenty, zero, plenty, zero, count, uint32(10), nil, true)
	for _, text := range texts {
		if got := w.expect(codec.Transfer).Payload; !bytes.HasSuffix(got, body(text)) {
			w.Fatalf("got %q, want %q", got, text)
		}
	}
	f := w.expect(codec.Flow).Skip(5)
	w.equal([]uint32{f.Uint(0), f.Uint(1)}, []uint32{count + 10, 0})
	return count + 10
}

// deliver sends a message, and returns the first field of its outcome.
func (w *amqp10Wire) deliver(handle uint32, payload []byte, state codec.Value, want codec.Descriptor) codec.Value {
	w.Helper()
	w.write(transfer(payload, handle, w.deliveries, []byte{1}, zero, false, false, nil, state))
	w.deliveries++
	d, f := w.expect(codec.Disposition).Skip(4).Next().Composite()
	if d == codec.TransactionalState {
		d, f = f.Skip(1).Next().Composite()
	}
	if d != want {
		w.Fatalf("got the outcome %#x, want %#x: %q", d, want, f.Next())
	}
	return f.Next()
}
