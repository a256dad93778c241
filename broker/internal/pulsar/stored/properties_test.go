package stored

import (
	"bytes"
	"math"
	"reflect"
	"testing"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/anyrecord"
	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
)

// delivered returns what a consumer gets for a record that another protocol wrote.
func delivered(t *testing.T, r record.Record) *wire.Metadata {
	b := record.NewBuilder(record.BuilderOptions{})
	check(t, b.Append(r))
	m := new(wire.Metadata)
	_, err := m.Decode(Append(nil, new(pulsar.FirstEntry(decode(t, 5, b), 1)), math.MaxInt))
	check(t, err)
	return m
}

func TestAnyRecordHasTextProperties(t *testing.T) {
	anyrecord.Each(t, 2000, func(r *record.Record) {
		r.Timestamp = 1
		m := delivered(t, *r)
		check(t, Check(m, math.MaxInt))
		if !utf8.Valid(m.Key) {
			t.Errorf("the key is %.40q", m.Key)
		}
		for _, p := range m.Properties {
			if !utf8.ValidString(p.Key) || !utf8.Valid(p.Value) || properties.Internal(p.Key) {
				t.Errorf("a property is %.40q: %.40q", p.Key, p.Value)
			}
		}
	})
}

func TestPropertiesOfOtherProtocols(t *testing.T) {
	m := delivered(t, record.Record{Headers: []record.HeaderField{
		{Key: "amqp:envelope", Value: []byte("\x01\x01e\x01k\x80\x00\x03a/b")}, record.Priority(1),
	}})
	want := []wire.Property{{Key: "content-type", Value: []byte("a/b")}, {Key: "flotilla-routing-key", Value: []byte("k")}}
	if !reflect.DeepEqual(m.Properties, want) {
		t.Errorf("got %q", m.Properties)
	}
}

func TestOwnPropertiesAreUnchanged(t *testing.T) {
	var s wire.Single
	for _, name := range []string{"sqs:id", "mqtt-content-type", "flotilla-priority", "flotilla-due", "amqp:envelope"} {
		s.Properties = append(s.Properties, wire.Property{Key: name, Value: []byte("sixteen letters.")})
	}
	sent := content(wire.Metadata{}, s, s)
	if got := Append(nil, store(t, sent), math.MaxInt); !bytes.Equal(got, sent) {
		t.Errorf("got %q, want %q", got, sent)
	}
}
