package e2e

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"reflect"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T any](t testing.TB, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, want %+v", got, want)
	}
}

func full(topic string) string { return "persistent://public/default/" + topic }

// peer is a connection with at most one producer and one consumer, whose IDs are 0.
type peer struct {
	testing.TB
	conn *pulsar.Conn
}

func dial(t testing.TB, addr string, config *tls.Config) *peer {
	nc, err := net.Dial("tcp", addr)
	must(t, err)
	if config != nil {
		nc = tls.Client(nc, config)
	}
	t.Cleanup(func() { _ = nc.Close() })
	must(t, nc.SetDeadline(time.Now().Add(90*time.Second)))
	return &peer{TB: t, conn: pulsar.New(nc, 0)}
}

func hello(method, data string) *wire.Connect {
	return &wire.Connect{ClientVersion: "Pulsar-Java-v4.0.0", ProtocolVersion: 21, AuthMethod: method,
		AuthData: []byte(data)}
}

func (p *peer) connect(method, data string) *peer {
	p.Helper()
	expect[wire.Connected](p.send(hello(method, data)))
	return p
}

func (p *peer) write(frames ...[]byte) *peer {
	p.Helper()
	p.conn.Write(frames...)
	must(p, p.conn.Err)
	return p
}

func (p *peer) send(command any) *peer { return p.write(pulsar.Frame(command)) }

func (p *peer) read() (command any, err error) {
	command = p.conn.Next()
	return command, p.conn.Err
}

func expect[T any](p *peer) *T {
	p.Helper()
	got := pulsar.Await[T](p.conn)
	must(p, p.conn.Err)
	return got
}

func (p *peer) refused(command any, code wire.Code) {
	p.Helper()
	if e := expect[wire.Error](p.send(command)); e.Code != code {
		p.Fatalf("got %+v, want code %d", e, code)
	}
}

func (p *peer) closed() {
	p.Helper()
	if command, err := p.read(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		p.Fatalf("the connection is open: %T, %v", command, err)
	}
}

func (p *peer) produce(topic string) *peer {
	p.Helper()
	expect[wire.ProducerSuccess](p.send(&wire.Producer{Topic: full(topic)}))
	return p
}

func subscription(topic string) *wire.Subscribe {
	return &wire.Subscribe{Topic: full(topic), Subscription: "s", Earliest: true}
}

func (p *peer) subscribe(topic string) *peer {
	p.Helper()
	expect[wire.Success](p.send(subscription(topic)))
	return p.send(&wire.Flow{Permits: 1000})
}

func entry(m wire.Metadata, payload string) []byte {
	return pulsar.Entry(wire.Send{Sequence: m.Sequence}, m, payload)
}

func message(sequence int64, value string) []byte {
	return entry(wire.Metadata{Sequence: sequence, Key: []byte("k")}, value)
}

func batch(sequence int64, values ...string) []byte {
	var b []byte
	for i, v := range values {
		b = (&wire.Single{Sequence: sequence + int64(i), Key: []byte("k"), Payload: []byte(v)}).Append(b)
	}
	return entry(wire.Metadata{Sequence: sequence, HighestSequence: sequence + int64(len(values)) - 1,
		BatchSize: new(int32(len(values)))}, string(b))
}

func (p *peer) receipts(entries ...int64) *peer {
	p.Helper()
	for _, want := range entries {
		equal(p, expect[wire.SendReceipt](p).ID.Entry, want)
	}
	return p
}

// gets reads one entry.
func (p *peer) gets(values ...string) (*wire.Message, *wire.Metadata) {
	p.Helper()
	command, m := expect[wire.Message](p), new(wire.Metadata)
	payload, err := m.Decode(p.conn.Content)
	must(p, err)
	got := []string{string(payload)}
	if m.BatchSize != nil {
		got = nil
		for s := new(wire.Single); len(payload) > 0; got = append(got, string(s.Payload)) {
			payload, err = s.Cut(payload, 0)
			must(p, err)
		}
	}
	equal(p, got, values)
	return command, m
}
