package migrate_test

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
)

// describedMessage has the fields of a Pulsar message that are stored in record headers.
func describedMessage() wire.Metadata {
	return wire.Metadata{Producer: "p", Sequence: 1, Key: []byte("k"), OrderingKey: []byte("o"), EventTime: 7,
		Properties: []wire.Property{{Key: "unit", Value: []byte("K")}}}
}

// writeScheduled leaves a Pulsar message that is due in a century, and behind it one that is due.
func writeScheduled(s *session, name string) {
	topic := "persistent://public/default/" + name
	c := s.pulsarConsumer(topic)
	askPulsar[wire.ProducerSuccess](c, &wire.Producer{Topic: topic})
	for _, m := range []wire.Metadata{{Producer: "p", DeliverAt: time.Now().Add(century).UnixMilli()}, describedMessage()} {
		c.publish(m, "body")
	}
	askPulsar[wire.Success](c, &wire.CloseConsumer{})
}

func checkScheduled(s *session, name string) {
	topic := "persistent://public/default/" + name
	c := s.pulsarConsumer(topic)
	askPulsar[wire.Success](c, &wire.CloseConsumer{})
	askPulsar[wire.Success](c, &wire.Subscribe{Topic: topic, Subscription: "s", ConsumerID: 1,
		Type: int32(pulsar.Shared)})
	askPulsar[wire.Message](c, &wire.Flow{ConsumerID: 1, Permits: 1})
	var got wire.Metadata
	equal(s, "payload", string(try(got.Decode(c.conn.Content)).must(s)), "body")
	want := describedMessage()
	equal(s, "the due message", []any{got.Sequence, got.Key, got.OrderingKey, got.EventTime, got.Properties},
		[]any{want.Sequence, want.Key, want.OrderingKey, want.EventTime, want.Properties})
}
