package mq

import (
	"reflect"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
)

func textHeaders(pairs ...string) (fields []record.HeaderField) {
	for i := 0; i < len(pairs); i += 2 {
		fields = append(fields, record.HeaderField{Key: pairs[i], Value: []byte(pairs[i+1])})
	}
	return fields
}

func TestTextHeadersGolden(t *testing.T) {
	stored := fullMessage().RecordHeaders()
	want := textHeaders("content-type", "a", "flotilla-correlation-id", "c", "flotilla-reply-to", "d",
		"flotilla-message-id", "f", "flotilla-type", "g", "flotilla-routing-key", "k")
	if got := properties.AppendAMQPText(stored)[len(stored):]; !reflect.DeepEqual(got, want) {
		t.Errorf("added %q", got)
	}
	plain := (&Message{RoutingKey: "q", JMS: &JMS{Type: strings.Repeat("t", MaxName+1)}}).RecordHeaders()
	if got := properties.AppendAMQPText(plain); len(got) != len(plain) {
		t.Errorf("added %q", got[len(plain):])
	}
}

func TestOwnMessagesAreUnchanged(t *testing.T) {
	for _, name := range []string{"other", "content-type", "flotilla-correlation-id", "flotilla-expires", "x-record-key",
		"mqtt-content-type", "mqtt-expiry", "pulsar:metadata", "sqs:id", "googclient_traceparent", "x-correlation-id"} {
		for _, value := range []any{"a", "7", int32(7)} {
			for _, m := range []*Message{fullMessage(), {Properties: Properties{Present: HasHeaders}}, sampleJMS()} {
				m.Headers, m.Present = Table{name: value}, m.Present|HasHeaders
				for _, stored := range [][]record.HeaderField{m.RecordHeaders(), properties.AppendAMQPText(m.RecordHeaders())} {
					if got := FromRecord(Name{}, &record.Record{Value: m.Body, Headers: stored}); !reflect.DeepEqual(got, m) {
						t.Fatalf("%+v became %+v", m, got)
					}
				}
			}
		}
	}
}

func TestPropertiesOfOtherProtocols(t *testing.T) {
	long := strings.Repeat("t", MaxName+1)
	for name, c := range map[string]struct {
		stored []record.HeaderField
		want   Message
	}{
		"text headers": {textHeaders("content-type", "a/b", "flotilla-correlation-id", "c", "flotilla-reply-to", "r",
			"flotilla-message-id", "m", "flotilla-type", long, "flotilla-routing-key", "k", "flotilla-expires", "900"),
			Message{RoutingKey: "k", JMS: &JMS{Timestamp: 100, Expires: 900}, Properties: Properties{
				ContentType: "a/b", CorrelationID: "c", ReplyTo: "r", MessageID: "m", Expiration: "800",
				Headers: Table{"content-type": "a/b", "flotilla-type": long}}}},
		"MQTT": {textHeaders("mqtt-content-type", "a/b", "mqtt-correlation-data", "\xff", "mqtt-response-topic", "r/1.0",
			"mqtt-expiry", "2"), Message{RoutingKey: "q", JMS: &JMS{Timestamp: 100, Expires: 2100}, Properties: Properties{
			ContentType: "a/b", ReplyTo: "r/1.0", Expiration: "2000",
			Headers: Table{"x-correlation-id": []byte{0xff}, "x-reply-to-topic": "r.1/0"}}}},
		"Pulsar": {textHeaders("pulsar:metadata", "\xff"), Message{RoutingKey: "q"}},
	} {
		c.want.DeliveryMode = Persistent
		got := FromRecord(Name{Name: "q"}, &record.Record{Timestamp: 100, Headers: c.stored})
		if !reflect.DeepEqual(*got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, *got, c.want)
		}
	}
}

func TestCopyWithChanges(t *testing.T) {
	headers := append(properties.AppendAMQPText(fullMessage().RecordHeaders()), textHeaders("flotilla-type", "new")...)
	if got := FromRecord(Name{}, &record.Record{Headers: headers}); got.Type != "new" || len(got.Headers) != 2 {
		t.Errorf("got %+v", got)
	}
}

func TestKeyOfAnAMQPRecord(t *testing.T) {
	m := &Message{RoutingKey: "routed", JMS: &JMS{Group: "group"}}
	for key, want := range map[string]any{"routed": nil, "group": nil, "other": "other"} {
		got := FromRecord(Name{}, &record.Record{Key: []byte(key), Headers: m.RecordHeaders()})
		if got.Headers[keyHeader] != want {
			t.Errorf("the key %s gives %v", key, got.Headers)
		}
	}
	m.Headers = Table{keyHeader: int32(7)}
	for key, want := range map[string]any{"7": int32(7), "other": "other"} {
		got := FromRecord(Name{}, &record.Record{Key: []byte(key), Headers: m.RecordHeaders()})
		if got.Headers[keyHeader] != want {
			t.Errorf("the key %s gives %v", key, got.Headers)
		}
	}
}

func TestJMSClientsGetNoExpiryThatQueuesIgnore(t *testing.T) {
	immediate := &Message{Properties: Properties{Expiration: "0"}}
	for name, headers := range map[string][]record.HeaderField{
		"a time to live of 0": append(immediate.RecordHeaders(), textHeaders(record.ExpiresHeader, "5")...),
		"an MQTT dead letter": textHeaders("mqtt-expiry", "60", "flotilla-dead-queue", "q"),
	} {
		if m := FromRecord(Name{}, &record.Record{Timestamp: 5, Headers: headers}); m.JMS != nil {
			t.Errorf("%s expires at %d", name, m.JMS.Expires)
		}
	}
}
