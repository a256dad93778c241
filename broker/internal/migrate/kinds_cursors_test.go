package migrate_test

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// pulsarConsumer is a connection with a consumer of the subscription "s".
type pulsarConsumer struct {
	*session
	conn *pulsar.Conn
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
	c := pulsarConsumer{s, pulsar.New(conn, 0)}
	askPulsar[wire.Connected](c, hello)
	askPulsar[wire.Success](c, &wire.Subscribe{Topic: topic, Subscription: "s",
		Properties: []wire.Property{{}}})
	return c
}

// askPulsar sends a command, and returns the answer.
func askPulsar[T any](c pulsarConsumer, command any) *T {
	c.Helper()
	answer := pulsar.Ask[T](c.conn, command)
	ok(c, c.conn.Err)
	return answer
}

// publish sends an entry with the connection's producer, and returns its ID.
func (c pulsarConsumer) publish(m wire.Metadata, payload string) wire.MessageID {
	c.Helper()
	c.conn.Publish(m, payload)
	receipt := pulsar.Await[wire.SendReceipt](c.conn)
	ok(c, c.conn.Err)
	return receipt.ID
}

// writeCursors leaves four batches of two messages. The first, the third and half of the second are acknowledged.
// The event time in the last batch is the ledger ID of the receipts. Fixtures without it have the ledger ID 1.
func writeCursors(s *session, name string) {
	topic := "persistent://public/default/" + name
	c := s.pulsarConsumer(topic)
	askPulsar[wire.ProducerSuccess](c, &wire.Producer{Topic: topic})
	var ledger int64
	for n := int64(0); n < 8; n += 2 {
		batch := (&wire.Single{Sequence: n, EventTime: uint64(ledger), Payload: []byte("a")}).Append(nil)
		batch = (&wire.Single{Sequence: n + 1, Payload: []byte("b")}).Append(batch)
		ledger = c.publish(wire.Metadata{Sequence: n, BatchSize: new(int32(2))}, string(batch)).Ledger
	}
	askPulsar[wire.AckResponse](c, &wire.Ack{RequestID: new(uint64), IDs: []wire.MessageID{
		{Ledger: ledger}, {Ledger: ledger, Entry: 2, AckSet: []int64{1}},
		{Ledger: ledger, Entry: 4}}})
	askPulsar[wire.Success](c, &wire.CloseConsumer{})
}

func checkCursors(s *session, name string) {
	c, permit := s.pulsarConsumer("persistent://public/default/"+name), &wire.Flow{Permits: 1}
	m := askPulsar[wire.Message](c, permit)
	equal(s, "the partly acknowledged batch", append([]int64{m.ID.Entry}, m.AckSet...), []int64{2, 1})
	m = askPulsar[wire.Message](c, permit)
	content := c.conn.Content
	equal(s, "the last batch", []any{m.ID.Entry, content[len(content)-1]}, []any{int64(6), byte('b')})
	var first wire.Single
	try(first.Cut(try(new(wire.Metadata).Decode(content)).must(s), 0)).must(s)
	equal(s, "the ledger ID", m.ID.Ledger, max(int64(first.EventTime), 1))
	askPulsar[wire.Success](c, &wire.CloseConsumer{})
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
