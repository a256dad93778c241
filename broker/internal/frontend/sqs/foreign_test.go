package sqs

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/anyrecord"
	"github.com/flotilla-log/flotilla/proto/record"
)

func receiveRecord(r *record.Record, asked ...string) message {
	return new(call).fromDelivery(&api.Delivery{Record: *r}, []string{"All"}, asked)
}

func sendAgain(t *testing.T, m message) *record.Record {
	t.Helper()
	again := &newMessage{MessageBody: m.Body, MessageAttributes: m.MessageAttributes}
	if group, ok := m.Attributes[groupID]; ok {
		again.MessageGroupId = &group
	}
	out, _, _, err := (&call{who: api.Anonymous}).toMessage(&api.QueueDescription{}, again)
	if err != nil {
		t.Fatal(err)
	}
	return &record.Record{Key: out.Key, Value: out.Value, Headers: out.Headers}
}

func TestAnyRecordCanBeSentAgain(t *testing.T) {
	anyrecord.Each(t, 2000, func(r *record.Record) {
		m := receiveRecord(r, "All")
		copied := sendAgain(t, m)
		if _, own := r.Header("flotilla-body-encoding"); !own && !bytes.Equal(copied.Value, r.Value) {
			t.Errorf("the value %.40q became %.40q", r.Value, copied.Value)
		}
		key := m.MessageAttributes["x-record-key"]
		if len(r.Key) > 0 && m.Attributes[groupID] != string(r.Key) && !bytes.Equal(key.bytes(), r.Key) {
			t.Errorf("the key %.40q is missing", r.Key)
		}
	})
}

func TestOwnMessagesAreUnchanged(t *testing.T) {
	text := func(s string) value { return value{DataType: typeString, StringValue: &s} }
	for _, body := range []string{"text", "/w==", "/w==\n", "dGV4dA==", " "} {
		for _, encoding := range []string{"base64", "empty", "other"} {
			sent := message{Body: body, MessageAttributes: values{
				"flotilla-body-encoding": text(encoding), "content-type": text("a/b"), "mqtt-expiry": text("7"),
				"flotilla-expires": text("1"), "googclient_traceparent": text("x"), "x-record-key": text("k"),
				"n": {DataType: "Number.int", StringValue: new("1")}, "b": {DataType: typeBinary, BinaryValue: []byte("b")},
				"c": text("c"), "d": text("d"),
			}}
			got := receiveRecord(sendAgain(t, sent), "All")
			if got.Body != body || !reflect.DeepEqual(got.MessageAttributes, sent.MessageAttributes) {
				t.Errorf("%q in %s became %+v", body, encoding, got)
			}
		}
	}
}

func TestAttributeLimit(t *testing.T) {
	const trace = "00-5759e988bd862e3fe1be46a994272793-53995c3f42cd8ad8-01"
	r := &record.Record{Key: []byte("two words"), Value: []byte("v"), Headers: []record.HeaderField{
		{Key: "mqtt-content-type", Value: []byte("a/b")}, {Key: "traceparent", Value: []byte(trace)},
	}}
	for i := range 10 {
		r.Headers = append(r.Headers, record.HeaderField{Key: fmt.Sprint("h", i), Value: []byte("v")})
	}
	all := receiveRecord(r, "All")
	omitted, key := all.MessageAttributes["flotilla-omitted"], all.MessageAttributes["x-record-key"]
	if len(all.MessageAttributes) != attributesMax || string(omitted.bytes()) != "4" ||
		string(key.bytes()) != "two words" || all.MessageAttributes["h7"].DataType != typeString ||
		all.Attributes[traceHeader] != "Root=1-5759e988-bd862e3fe1be46a994272793;Parent=53995c3f42cd8ad8;Sampled=1" {
		t.Errorf("got %+v", all)
	}
	named := receiveRecord(r, "content-type", "h9").MessageAttributes
	if contentType := named["content-type"]; len(named) != 2 || string(contentType.bytes()) != "a/b" {
		t.Errorf("got %+v", named)
	}
}
