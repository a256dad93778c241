package amqp10

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

func section(d codec.Descriptor, v any) []byte { return d.Append(nil, v) }

var foreign = []jms.Message{
	{BodyType: jms.TextBody, Body: []byte("héllo"), ID: "ID:1", CorrelationID: "ID:AMQP_ULONG:7", Type: "order",
		Destination: jms.Destination{Kind: jms.Topic, Name: "t"}, ReplyTo: jms.Destination{Kind: jms.TempQueue, Name: "r"},
		GroupID: "g", GroupSequence: -1, UserID: "ada", Persistent: true, Priority: 9, Timestamp: 1, Expiration: 5000,
		DeliveryTime: 2000, Properties: mq.Table{"a": int8(1), "b": float32(2), "c": nil, "d": "x", "e": true}},
	{BodyType: jms.TextBody, ID: "ID:AMQP_BINARY:00FF"},
	{BodyType: jms.TextBody, Body: []byte{}, ID: "ID:AMQP_UUID:00010203-0405-0607-0809-0a0b0c0d0e0f"},
	{BodyType: jms.BytesBody, Body: []byte{0xff}, ReplyTo: jms.Destination{Kind: jms.Exchange, Name: "a b/c/d"}},
	{BodyType: jms.ObjectBody, Body: []byte{0xac}, ContentType: serializedObject},
	{BodyType: jms.MapBody, Map: map[string]any{"c": jms.Char('x'), "l": []any{int16(1)}}},
	{BodyType: jms.StreamBody, Stream: []any{nil, 1.5, []byte("b")}},
	{BodyType: jms.NoBody},
}

func TestMessagesOfOtherProtocols(t *testing.T) {
	for _, want := range foreign {
		forged := want
		forged.NativeFormat, forged.Native = nativeFormat, []byte("\x01\xff")
		for _, m := range []*jms.Message{&want, &forged} {
			got, err := decodeMessage(encodeMessage(m, 1, 1000), 1000)
			if err != nil {
				t.Fatal(err)
			}
			if got.NativeFormat, got.Native = "", nil; !reflect.DeepEqual(*got, want) {
				t.Errorf("got  %+v\nwant %+v", *got, want)
			}
		}
	}
}

func TestDeadLetterLosesItsExpiry(t *testing.T) {
	m, _ := decodeMessage(encodeMessage(&foreign[0], 1, 0), 0)
	m.Expiration = 0
	if got, err := decodeMessage(encodeMessage(m, 1, 0), 0); err != nil || got.Expiration != 0 || got.GroupID != "g" {
		t.Errorf("got %+v and %v", got, err)
	}
}

// FuzzMessage checks that all but the header and the delivery annotations comes back byte for byte.
func FuzzMessage(f *testing.F) {
	for _, m := range foreign {
		f.Add(encodeMessage(&m, 2, 0))
	}
	data := section(codec.Data, []byte("x"))
	f.Add(slices.Concat(section(codec.DeliveryAnnotations, codec.Map{}), data, data, section(codec.Footer, codec.Map{})))
	f.Add(section(codec.AMQPValue, codec.Map{uint64(1), codec.UUID{}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		forged := &jms.Message{NativeFormat: nativeFormat, Native: b}
		if _, err := splitSections(encodeMessage(forged, 1, 0)); err != nil {
			t.Fatalf("a forged record gives an invalid message: %v", err)
		}
		m, err := decodeMessage(b, 0)
		if err != nil {
			return
		}
		kept := func(b []byte) []byte {
			s, _ := splitSections(b)
			return b[len(s.section(codec.Header))+len(s.section(codec.DeliveryAnnotations)):]
		}
		if got := encodeMessage(m, 1, 0); !bytes.Equal(kept(got), kept(b)) {
			t.Fatalf("sent %x, and received %x", b, got)
		}
	})
}
