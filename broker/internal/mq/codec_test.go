package mq

import (
	"bytes"
	"errors"
	"math"
	"reflect"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

func fullMessage() *Message {
	return &Message{Exchange: "e", RoutingKey: "k", Body: []byte("body"), Properties: Properties{
		Present: 0xFFFC, ContentType: "a", ContentEncoding: "b", DeliveryMode: 2, Priority: 3, CorrelationID: "c",
		ReplyTo: "d", Expiration: "9", MessageID: "f", Timestamp: 4, Type: "g", UserID: "h", AppID: "i", ClusterID: "j",
		Headers: Table{"n": int16(-2), "s": "text"},
	}}
}

func asRecord(m *Message) *record.Record {
	return &record.Record{Value: m.Body, Headers: m.RecordHeaders()}
}

func TestRecordGolden(t *testing.T) {
	golden := &record.Record{Value: []byte("body"), Headers: []record.HeaderField{
		{Key: "n", Value: []byte("-2")},
		{Key: "s", Value: []byte("text")},
		{Key: "amqp:envelope", Value: []byte("\x01\x01e\x01k\xff\xfc\x01a\x01b\x00\x00\x00\x05\x01ns\xff\xfe\x02\x03" +
			"\x01c\x01d\x019\x01f\x00\x00\x00\x00\x00\x00\x00\x04\x01g\x01h\x01i\x01j")},
	}}
	if got := asRecord(fullMessage()); !reflect.DeepEqual(got, golden) {
		t.Errorf("stored as %q", got.Headers)
	}
	if got := FromRecord(Name{}, golden); !reflect.DeepEqual(got, fullMessage()) {
		t.Errorf("read as %+v", got)
	}
}

func TestValuesGolden(t *testing.T) {
	for _, c := range []struct {
		value      any
		wire, text string
	}{
		{nil, "V", ""},
		{true, "t\x01", "true"},
		{int8(-1), "b\xff", "-1"},
		{uint8(255), "B\xff", "255"},
		{int16(-1), "s\xff\xff", "-1"},
		{uint16(1), "u\x00\x01", "1"},
		{int32(-1), "I\xff\xff\xff\xff", "-1"},
		{uint32(1), "i\x00\x00\x00\x01", "1"},
		{int64(1), "l\x00\x00\x00\x00\x00\x00\x00\x01", "1"},
		{float32(1.5), "f\x3f\xc0\x00\x00", "1.5"},
		{math.Inf(1), "d\x7f\xf0\x00\x00\x00\x00\x00\x00", `"+Inf"`},
		{Decimal{2, -5}, "D\x02\xff\xff\xff\xfb", "-0.05"},
		{Timestamp(7), "T\x00\x00\x00\x00\x00\x00\x00\x07", "7"},
		{"", "S\x00\x00\x00\x00", ""},
		{"\xff", "S\x00\x00\x00\x01\xff", "\xff"},
		{[]byte("a"), "x\x00\x00\x00\x01a", "a"},
		{[]any{nil, "a"}, "A\x00\x00\x00\x07VS\x00\x00\x00\x01a", `[null,"a"]`},
		{Table{"b": nil, "a": Table{}}, "F\x00\x00\x00\x0a\x01aF\x00\x00\x00\x00\x01bV", `{"a":{},"b":null}`},
	} {
		if wire, text := appendValue(nil, c.value), Text(c.value); string(wire) != c.wire || string(text) != c.text {
			t.Errorf("%#v is encoded as %q and shown as %q", c.value, wire, text)
		}
		m := fullMessage()
		m.Headers["v"] = c.value
		sent, _, err := ParseMessage(AppendMessage(nil, m))
		if stored := FromRecord(Name{}, asRecord(m)); !reflect.DeepEqual(stored, m) || !reflect.DeepEqual(sent, m) {
			t.Errorf("%#v: stored %+v, sent %+v, %v", c.value, stored, sent, err)
		}
	}
}

func TestReservedHeadersStayText(t *testing.T) {
	for _, name := range []string{record.DueHeader, record.ExpiresHeader, record.PriorityHeader, record.DedupHeader,
		api.DelayHeader, api.MessageIDHeader, api.DeadHeaders + "queue", api.ShareDeadHeaders + "topic", "sqs:sender",
		EnvelopeHeader, escapedHeader + "a"} {
		m := fullMessage()
		m.Headers = Table{name: "5"}
		r := asRecord(m)
		if h := r.Headers[0]; len(r.Headers) != 2 || h.Key != "amqp:header:"+name || string(h.Value) != "5" {
			t.Errorf("%s is stored as %q", name, r.Headers)
		}
		r.Headers = append(r.Headers, record.Priority(1))
		if got := FromRecord(Name{}, r); !reflect.DeepEqual(got, m) {
			t.Errorf("%s is read as %v", name, got.Headers)
		}
	}
}

func TestRecordsOfOtherProtocols(t *testing.T) {
	want := &Message{Exchange: amqp.DefaultExchange, RoutingKey: "q", Body: []byte("v"), Properties: Properties{
		DeliveryMode: amqp.Persistent, Priority: 7, Timestamp: 12,
		Headers: Table{"a": "last", "binary": []byte{0xFF}, "null": nil, "x-record-key": "k"},
	}}
	for _, broken := range []string{"", "text", "\x01\x05e", "\x01\x00\x00\x00\x01", "\x01\x00\x00\x00\x00more"} {
		got := FromRecord(Name{Name: "q"}, &record.Record{Timestamp: 12_345, Key: []byte("k"), Value: []byte("v"),
			Headers: []record.HeaderField{
				{Key: "a", Value: []byte("first")}, {Key: "a", Value: []byte("last")}, {Key: "binary", Value: []byte{0xFF}},
				{Key: "null"}, {Key: strings.Repeat("n", MaxName+1)}, {Key: "sqs:type:a"}, record.Priority(7),
				{Key: EnvelopeHeader, Value: []byte(broken)},
			}})
		if !reflect.DeepEqual(got, want) {
			t.Errorf("with the envelope %q: %+v", broken, got)
		}
	}
	if got := FromRecord(Name{}, asRecord(&Message{Properties: Properties{Expiration: "soon"}})); got.Expiration != "" {
		t.Errorf("the forged expiration %q is kept", got.Expiration)
	}
}

func TestNestingLimit(t *testing.T) {
	var nested any
	for depth := 1; depth <= MaxDepth+1; depth++ {
		table := Table{"a": nested}
		_, _, err := ParseTable(AppendTable(nil, table))
		if (err != nil) != (depth > MaxDepth) || !errors.Is(table.Check(), err) {
			t.Errorf("depth %d: ParseTable: %v, Check: %v", depth, err, table.Check())
		}
		nested = []any{nested}
	}
}

func FuzzMessage(f *testing.F) {
	m := fullMessage()
	m.Headers["list"] = []any{Table{"d": Decimal{1, 2}}, 1.5, []byte("x")}
	f.Add(AppendMessage(nil, m))
	f.Fuzz(func(t *testing.T, b []byte) {
		forged := FromRecord(Name{}, &record.Record{Headers: []record.HeaderField{{Key: EnvelopeHeader, Value: b}}})
		if err := forged.Headers.Check(); err != nil {
			t.Fatal(err)
		}
		m, _, err := ParseMessage(b)
		if err != nil || len(b) >= envelopeBytes {
			return
		}
		m.Expiration = ""
		want, got := AppendMessage(nil, m), AppendMessage(nil, FromRecord(Name{}, asRecord(m)))
		if !bytes.Equal(got, want) {
			t.Fatalf("%q is read back as %q", want, got)
		}
	})
}
