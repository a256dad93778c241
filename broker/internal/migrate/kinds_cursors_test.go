package migrate_test

import (
	"crypto/tls"
	endian "encoding/binary"
	"io"
	"net"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// pulsarConsumer is a connection with a consumer of the subscription "s".
type pulsarConsumer struct {
	*session
	conn net.Conn
}

func (s *session) pulsarConsumer(topic string) pulsarConsumer {
	addr, hello := s.at.later("pulsar"), &wire.Connect{ProtocolVersion: 21}
	conn := try(net.Dial("tcp", addr)).must(s)
	if s.at.certified() {
		config := s.at.tls.Clone()
		config.ServerName, _, _ = net.SplitHostPort(addr)
		conn, hello.AuthMethod = tls.Client(conn, config), "tls"
	}
	s.Cleanup(func() { _ = conn.Close() })
	ok(s, conn.SetDeadline(time.Now().Add(brokertest.Patience)))
	c := pulsarConsumer{s, conn}
	askPulsar[wire.Connected](c, wire.Append(nil, hello))
	askPulsar[wire.Success](c, wire.Append(nil, &wire.Subscribe{Topic: topic, Subscription: "s",
		Properties: []wire.Property{{}}}))
	return c
}

// askPulsar sends a frame, and returns the next command with its message.
func askPulsar[T any](c pulsarConsumer, frame []byte) (*T, []byte) {
	try(c.conn.Write(frame)).must(c)
	var size uint32
	ok(c, endian.Read(c.conn, endian.BigEndian, &size))
	b := make([]byte, size)
	try(io.ReadFull(c.conn, b)).must(c)
	command, content, err := wire.Decode(b)
	if _, pinged := command.(*wire.Ping); pinged {
		return askPulsar[T](c, wire.Append(nil, &wire.Pong{}))
	}
	got, is := command.(*T)
	if err != nil || !is {
		c.Fatalf("got %T %+[1]v (%v), want %T", command, err, got)
	}
	return got, content
}

// writeCursors leaves four batches of two messages. The first, the third and half of the second are acknowledged.
// The event time in the last batch is the ledger ID of the receipts. Fixtures without it have the ledger ID 1.
func writeCursors(s *session, name string) {
	topic := "persistent://public/default/" + name
	c := s.pulsarConsumer(topic)
	askPulsar[wire.ProducerSuccess](c, wire.Append(nil, &wire.Producer{Topic: topic}))
	var ledger int64
	for n := int64(0); n < 8; n += 2 {
		receipt, _ := askPulsar[wire.SendReceipt](c, wire.AppendWith(nil, &wire.Send{Sequence: n}, func(b []byte) []byte {
			b = (&wire.Metadata{Sequence: n, PublishTime: time.Now().UnixMilli(), BatchSize: new(int32(2))}).Append(b)
			b = (&wire.Single{Sequence: n, EventTime: uint64(ledger), Payload: []byte("a")}).Append(b)
			return (&wire.Single{Sequence: n + 1, Payload: []byte("b")}).Append(b)
		}))
		ledger = receipt.ID.Ledger
	}
	askPulsar[wire.AckResponse](c, wire.Append(nil, &wire.Ack{RequestID: new(uint64), IDs: []wire.MessageID{
		{Ledger: ledger}, {Ledger: ledger, Entry: 2, AckSet: []int64{1}},
		{Ledger: ledger, Entry: 4}}}))
	askPulsar[wire.Success](c, wire.Append(nil, &wire.CloseConsumer{}))
}

func checkCursors(s *session, name string) {
	c, permit := s.pulsarConsumer("persistent://public/default/"+name), wire.Append(nil, &wire.Flow{Permits: 1})
	m, _ := askPulsar[wire.Message](c, permit)
	equal(s, "the partly acknowledged batch", append([]int64{m.ID.Entry}, m.AckSet...), []int64{2, 1})
	m, content := askPulsar[wire.Message](c, permit)
	equal(s, "the last batch", []any{m.ID.Entry, content[len(content)-1]}, []any{int64(6), byte('b')})
	var first wire.Single
	try(first.Cut(try(new(wire.Metadata).Decode(content)).must(s), 0)).must(s)
	equal(s, "the ledger ID", m.ID.Ledger, max(int64(first.EventTime), 1))
	askPulsar[wire.Success](c, wire.Append(nil, &wire.CloseConsumer{}))
}

func TestCursorsSurviveRestarts(t *testing.T) {
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		ok(t, cfg.SetOption("pulsar-addr", "127.0.0.1:0"))
	}})
	s := connectTo(t, c)
	s.eventually("the feature level", func() bool { return c.Broker(1).Metadata(nil).Level >= feature.Pulsar })
	writeCursors(s, "cursors")
	for _, stop := range []func(api.BrokerID){c.Crash, c.Stop} {
		stop(1)
		c.Restart(1)
		checkCursors(connectTo(t, c), "cursors")
	}
}
