package jms

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/proto/record"
)

var orders = Destination{Kind: Queue, Name: "orders"}

func TestMessagesSurviveARecord(t *testing.T) {
	values := []any{nil, true, int8(1), int16(2), int32(3), int64(4), float32(5), 6.0, "7", []byte{8}, Char('é')}
	for name, m := range map[string]Message{
		"text":       {BodyType: TextBody, Body: []byte("hello")},
		"empty text": {BodyType: TextBody, Body: []byte{}},
		"null text":  {BodyType: TextBody},
		"bytes":      {Body: []byte("looks like text")},
		"object":     {BodyType: ObjectBody, Body: []byte{0xac, 0xed}},
		"map":        {BodyType: MapBody, Map: map[string]any{"all": values, "inner": map[string]any{"c": Char('x')}}},
		"stream":     {BodyType: StreamBody, Stream: values},
		"headers": {
			BodyType: NoBody, ReplyTo: Destination{Kind: TempTopic, Name: "ID:1"}, ID: "ID:2",
			CorrelationID: strings.Repeat("c", 300),
			Type:          "t", ContentType: "a/b", ContentEncoding: "gzip", GroupID: "g", UserID: "u", GroupSequence: -1,
			Persistent: true, Priority: 9, Timestamp: 1001, Expiration: 3003, DeliveryTime: 2002,
			Properties: mq.Table{"n": int16(1), "s": "x"}, NativeFormat: "f", Native: []byte{1},
		},
	} {
		m.Destination = orders
		s, err := toStored(&m)
		if err != nil {
			t.Fatal(name, err)
		}
		s = mq.FromRecord(inVHost(orders.Name), &record.Record{Value: s.Body, Headers: s.RecordHeaders()})
		if got := fromStored(s, orders); !reflect.DeepEqual(*got, m) {
			t.Errorf("%s: got %+v, want %+v", name, *got, m)
		}
	}
}

func TestStoredFormats(t *testing.T) {
	s, err := toStored(&Message{
		Destination: orders, BodyType: StreamBody, Stream: []any{Char('a')}, ReplyTo: Destination{Kind: Topic, Name: "r"},
		NativeFormat: "f", Native: []byte("n"),
	})
	if err != nil {
		t.Fatal(err)
	}
	queue := subscriptionQueue("app.1", Subscription{Name: "news", Durable: true})
	for got, want := range map[string]string{
		string(s.JMS.Opaque): "\x01\x03\x00\x02\x01r\x01fn",
		string(s.Body):       "\x00\x00\x00\x11\x05itemsA\x00\x00\x00\x06D\xff\x00\x00\x00a",
		queue:                "jms.subscription.app-1.news.c25dbf490fd1064e7420fe137e6baab6",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// FuzzStored checks that a message which any producer has written can be delivered, and then sent on.
func FuzzStored(f *testing.F) {
	f.Add([]byte("\x01\x02\x00\x01\x01r\x00"), mq.AppendTable(nil, mq.Table{"a": []any{int8(1)}}))
	f.Add([]byte("\x01\x03\x00\x00\x00\x00"), []byte("no table"))
	f.Fuzz(func(t *testing.T, opaque, body []byte) {
		m := fromStored(&mq.Message{Body: body, JMS: &mq.JMS{Opaque: opaque}}, orders)
		if m.BodyType == BytesBody && m.Body != nil && !bytes.Equal(m.Body, body) {
			t.Errorf("the body is %q", m.Body)
		}
		if _, err := toStored(m); err != nil && CodeOf(err) != TooLarge {
			t.Error(err)
		}
	})
}
