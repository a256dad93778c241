package mq

import (
	"bytes"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
)

func FuzzRoutingHeaders(f *testing.F) {
	f.Add([]byte("\x01a\x00\x02bc"))
	f.Add([]byte("\x03\x01x"))
	q := &Queue{Settings: QueueSettings{DeadLetterExchange: new("x")}}
	f.Fuzz(func(t *testing.T, value []byte) {
		r := record.Record{Headers: []record.HeaderField{{Key: bccHeader, Value: value}, {Key: holdHeader, Value: value}}}
		m := Message{BCC: storedBCC(&r)}
		if again := m.AppendBCC(nil, q); again != nil && !bytes.Equal(again[0].Value, value) {
			t.Errorf("the keys %q are stored as %q", m.BCC, again[0].Value)
		}
		if h := storedHold(&r); h != nil && *storedHold(&record.Record{Headers: []record.HeaderField{h.Header()}}) != *h {
			t.Errorf("%+v does not return", h)
		}
	})
}
