package jms

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/anyrecord"
	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestPropertiesOfAnAMQPMessage(t *testing.T) {
	s := &mq.Message{Exchange: "e", RoutingKey: "k", Properties: mq.Properties{
		Expiration: "5", Headers: mq.Table{"x-reply-to-topic": "a.b"},
	}}
	headers := append(s.RecordHeaders(), record.HeaderField{Key: record.ExpiresHeader, Value: []byte("105")})
	m := fromStored(mq.FromRecord(inVHost(orders.Name), &record.Record{Timestamp: 100, Headers: headers}), orders)
	if m.Expiration != 105 || m.Priority != DefaultPriority || m.ReplyTo != (Destination{Kind: Topic, Name: "a.b"}) ||
		m.Properties["flotilla-routing-key"] != "k" {
		t.Errorf("got %+v", m)
	}
}

func TestReplyTopicAsText(t *testing.T) {
	s, err := toStored(&Message{Destination: orders, ReplyTo: Destination{Kind: Topic, Name: "a.b"}})
	if err != nil {
		t.Fatal(err)
	}
	address, _ := (&record.Record{Headers: properties.AppendAMQPText(s.RecordHeaders())}).Header("flotilla-reply-to")
	text := &record.Record{Headers: []record.HeaderField{{Key: "flotilla-reply-to", Value: address}}}
	m := fromStored(mq.FromRecord(inVHost(orders.Name), text), orders)
	if string(address) != "topic://a.b" || m.ReplyTo != (Destination{Kind: Topic, Name: "a.b"}) {
		t.Errorf("the address %q is read as %v", address, m.ReplyTo)
	}
}

func TestAnyRecordCanBeSentAgain(t *testing.T) {
	anyrecord.Each(t, 2000, func(r *record.Record) {
		s := mq.FromRecord(inVHost(orders.Name), r)
		if s.Expiration != "" && !mq.ValidExpiration(s.Expiration) {
			t.Errorf("the expiration is %q", s.Expiration)
		}
		if _, err := toStored(fromStored(s, orders)); err != nil && CodeOf(err) != TooLarge {
			t.Error(err)
		}
	})
}
