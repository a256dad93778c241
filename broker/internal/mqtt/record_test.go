package mqtt

import (
	"reflect"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestRecordRoundTrip(t *testing.T) {
	for _, m := range []*Message{
		{QoS: 2, Retain: true, UTF8: true, Expires: true, Expiry: 7, ContentType: "c", ResponseTopic: "r",
			CorrelationData: []byte{0xff}, ClientID: "id"},
		{Properties: []Property{{"b", "1"}, {headerClientID, "forged"}, {record.DueHeader, "1"}, {headerEscape, ""}}},
	} {
		m.Topic, m.Payload, m.Time = "a/b", []byte{}, time.UnixMilli(5)
		r := m.Record()
		r.Headers = append(r.Headers, record.HeaderField{Key: "binary", Value: []byte{0xff}},
			record.HeaderField{Key: headerResponseTopic, Value: []byte("#")})
		if got := FromRecord(&r, string(r.Key)); !reflect.DeepEqual(got, m) {
			t.Errorf("got %+v, want %+v", got, m)
		}
	}
}

func TestOwnUserPropertiesAreUnchanged(t *testing.T) {
	m := &Message{Topic: "a", Payload: []byte{}, Time: time.UnixMilli(5), ClientID: "id"}
	for _, name := range []string{"content-type", "flotilla-type", "x-record-key", "sqs:id", "amqp:envelope",
		"pulsar:batch", "googclient_traceparent"} {
		m.Properties = append(m.Properties, Property{name, "sixteen letters."})
	}
	if got := FromRecord(new(m.Record()), "a"); !reflect.DeepEqual(got, m) {
		t.Errorf("got %+v", got)
	}
}

func TestPropertiesOfOtherProtocols(t *testing.T) {
	amqp := (&mq.Message{Exchange: "e", RoutingKey: "k", Properties: mq.Properties{
		ContentType: "a/b", ReplyTo: "queue", MessageID: "m", Type: "t",
		Headers: mq.Table{"n": int8(1), "x-reply-to-topic": "r.1", "x-correlation-id": []byte{0xff}},
	}}).RecordHeaders()
	fromAMQP := Message{ContentType: "a/b", ResponseTopic: "r/1", CorrelationData: []byte{0xff}, Properties: []Property{
		{"n", "1"}, {"flotilla-message-id", "m"}, {"flotilla-type", "t"}, {"flotilla-routing-key", "k"}}}
	for name, c := range map[string]struct {
		r    record.Record
		want Message
	}{
		"AMQP":                   {record.Record{Headers: amqp}, fromAMQP},
		"AMQP with text headers": {record.Record{Key: []byte("topic"), Headers: properties.AppendAMQPText(amqp)}, fromAMQP},
		"a binary key": {record.Record{Key: []byte{0xff}},
			Message{Properties: []Property{{"x-record-key", "/w=="}}}},
		"text headers": {record.Record{Key: []byte("ada"), Headers: []record.HeaderField{
			{Key: "content-type", Value: []byte("a/b")}, {Key: "flotilla-correlation-id", Value: []byte("c")},
			{Key: "flotilla-reply-to", Value: []byte("topic://r.1")}, {Key: "flotilla-expires", Value: []byte("1001")},
			{Key: "sqs:type:a", Value: []byte("Number")},
		}}, Message{ContentType: "a/b", CorrelationData: []byte("c"), ResponseTopic: "r/1", Expires: true, Expiry: 2,
			Properties: []Property{{"content-type", "a/b"}, {"x-record-key", "ada"}}}},
	} {
		c.want.Topic, c.want.QoS, c.want.Time = "topic", 1, time.UnixMilli(0)
		if got := FromRecord(&c.r, "topic"); !reflect.DeepEqual(*got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, *got, c.want)
		}
	}
}
