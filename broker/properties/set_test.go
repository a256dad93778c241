package properties

import (
	"reflect"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	w3cTrace  = "00-5759e988bd862e3fe1be46a994272793-53995c3f42cd8ad8-01"
	xRayTrace = "Root=1-5759e988-bd862e3fe1be46a994272793;Parent=53995c3f42cd8ad8;Sampled=1"
	// envelope has the exchange e, the routing key k, the content type a/b and the correlation ID c.
	envelope = "\x01\x01e\x01k\x84\x00\x03a/b\x01c"
)

func headers(pairs ...string) (fields []record.HeaderField) {
	for i := 0; i < len(pairs); i += 2 {
		fields = append(fields, record.HeaderField{Key: pairs[i], Value: []byte(pairs[i+1])})
	}
	return fields
}

func TestPortable(t *testing.T) {
	for name, c := range map[string]struct{ stored, want []record.HeaderField }{
		"AMQP": {headers("a", "1", AMQPEnvelope, envelope, record.PriorityHeader, "1"),
			headers("a", "1", ContentTypeHeader, "a/b", CorrelationIDHeader, "c", RoutingKeyHeader, "k")},
		"AMQP with text headers": {headers(ContentTypeHeader, "own", AMQPEnvelope, envelope, CorrelationIDHeader, "new"),
			headers(ContentTypeHeader, "own", CorrelationIDHeader, "new", RoutingKeyHeader, "k")},
		"the default exchange": {headers("a", "1", AMQPEnvelope, "\x01\x00\x01k\x00\x00"), headers("a", "1")},
		"a truncated envelope": {headers("a", "1", AMQPEnvelope, envelope[:12]), headers("a", "1")},
		"MQTT": {headers("mqtt-client-id", "d", MQTTExpiry, "2", MQTTContentType, "a/b", MQTTResponseTopic, "r/1",
			MQTTCorrelationData, "\xff"), headers("mqtt-client-id", "d", ContentTypeHeader, "a/b", CorrelationIDHeader, "\xff",
			ReplyToHeader, "r/1", record.ExpiresHeader, "2005")},
		"SQS": {headers(SQSMessageID, "0123456789abcdef", SQSTrace, xRayTrace, "sqs:type:a", "Number", api.DelayHeader, "0"),
			headers(MessageIDHeader, "30313233-3435-3637-3839-616263646566", TraceHeader, w3cTrace)},
		"X-Ray without a parent": {headers("a", "1", SQSTrace, xRayTrace[:40]), headers("a", "1")},
		"Pub/Sub":                {headers(PubSubTrace, w3cTrace), headers(PubSubTrace, w3cTrace, TraceHeader, w3cTrace)},
		"Pulsar":                 {headers("pulsar:metadata", "\xff", PulsarEscape+"a", "1"), headers(PulsarEscape+"a", "1")},
	} {
		r := &record.Record{Timestamp: 5, Key: []byte("key"), Headers: c.stored}
		if got := Portable(r); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
		if got := Complete(r); !reflect.DeepEqual(got[:len(c.stored)], c.stored) {
			t.Errorf("%s: the stored headers became %q", name, got)
		}
	}
}

func TestXRay(t *testing.T) {
	for trace, want := range map[string]string{w3cTrace: xRayTrace, w3cTrace[:53] + "02": xRayTrace[:73] + "0", "x": ""} {
		if s := Of(&record.Record{Headers: headers(TraceHeader, trace)}); s.XRay() != want {
			t.Errorf("%s became %q", trace, s.XRay())
		}
	}
}

func TestNamesOfOtherPackages(t *testing.T) {
	if CorrelationIDHeader != client.CorrelationID || ReplyToHeader != client.ReplyTo ||
		SQSMessageID != api.MessageIDHeader {
		t.Error("a header has another name in the client or in package api")
	}
	for _, name := range []string{record.DueHeader, record.ExpiresHeader, record.PriorityHeader, record.DedupHeader,
		api.DelayHeader, api.DeadHeaders + "queue"} {
		if !api.IsControlHeader(name) || Internal(name) != (name != record.ExpiresHeader) || !AMQP.Escapes(name) {
			t.Errorf("%s is not reserved as a header that queues interpret", name)
		}
	}
}

// Adding the text headers changes no property, and happens once.
func FuzzHeaders(f *testing.F) {
	f.Add([]byte(envelope), make([]byte, 52), SQSTrace, []byte(xRayTrace))
	f.Add([]byte{1}, []byte{}, MQTTExpiry, []byte("7"))
	f.Fuzz(func(t *testing.T, envelope, jms []byte, name string, value []byte) {
		r := &record.Record{Headers: []record.HeaderField{
			{Key: name, Value: value}, {Key: AMQPJMS, Value: jms}, {Key: AMQPEnvelope, Value: envelope},
		}}
		complete := &record.Record{Headers: Complete(r)}
		before, after := Of(r), Of(complete)
		for p := range count {
			if string(before.Get(p)) != string(after.Get(p)) {
				t.Errorf("%s: %q became %q", p, before.Get(p), after.Get(p))
			}
		}
		if again := Complete(complete); len(again) != len(complete.Headers) {
			t.Errorf("%q became %q", complete.Headers, again)
		}
	})
}
