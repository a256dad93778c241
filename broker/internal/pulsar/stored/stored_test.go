package stored

import (
	"bytes"
	"math"
	"reflect"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

func content(m wire.Metadata, messages ...wire.Single) []byte {
	payload := []byte("payload")
	if len(messages) > 0 {
		payload, m.BatchSize = nil, new(int32(len(messages)))
	}
	for _, s := range messages {
		payload = s.Append(payload)
	}
	m.Producer, m.PublishTime, m.UncompressedSize = "p", 1000, uint32(len(payload))
	return append(m.Append(nil), payload...)
}

func samples() [][]byte {
	properties := []wire.Property{{Key: "a"}, {Key: pulsar.BatchHeader, Value: []byte("2")}, {Key: record.DueHeader}}
	return [][]byte{
		content(wire.Metadata{Sequence: 4, Properties: properties, Key: []byte("YQ=="), Base64Key: true, EventTime: 5,
			OrderingKey: []byte{0}, DeliverAt: 2000, SchemaVersion: make([]byte, 8)}),
		content(wire.Metadata{Sequence: 1, HighestSequence: 9}, wire.Single{Sequence: 1, NullValue: true},
			wire.Single{Sequence: 2, Key: []byte{}}, wire.Single{Sequence: 9, Properties: slices.Repeat(properties, 9)}),
		content(wire.Metadata{UUID: "u", Chunks: 2, Chunk: new(int32(0)), ChunkedSize: 14, Compression: wire.LZ4}),
		content(wire.Metadata{BatchSize: new(int32(3)), Compression: wire.Zlib, EncryptionParameter: []byte{1},
			EncryptionKeys: []wire.EncryptionKey{{Name: "k", Value: []byte{2}}}}),
	}
}

// store returns nil for content that is refused.
func store(t *testing.T, content []byte) *pulsar.Entry {
	m, b := new(wire.Metadata), record.NewBuilder(record.BuilderOptions{})
	payload, err := m.Decode(content)
	if err != nil || Check(m, 1<<20) != nil || new(Unpacker).Unpack(b, m, payload) != nil {
		return nil
	}
	batch, _ := b.Build()
	records, err := record.Decode(batch, math.MaxInt32)
	if err != nil {
		t.Fatal(err)
	}
	return new(pulsar.FirstEntry(records, record.Offset(len(records))))
}

func TestDeliveredAsSent(t *testing.T) {
	for _, sent := range samples() {
		if got := Append(nil, store(t, sent), math.MaxInt); !bytes.Equal(got, sent) {
			t.Errorf("got %q, want %q", got, sent)
		}
	}
}

func TestCompactionKeepsBatchIndexes(t *testing.T) {
	e := store(t, content(wire.Metadata{}, wire.Single{}, wire.Single{Sequence: 1}, wire.Single{Sequence: 2}))
	e.Records = slices.Delete(e.Records, 1, 2)
	want := content(wire.Metadata{}, wire.Single{}, wire.Single{CompactedOut: true}, wire.Single{Sequence: 2})
	if got := Append(nil, e, math.MaxInt); !bytes.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLargeEntryIsCompressed(t *testing.T) {
	e := store(t, content(wire.Metadata{}, wire.Single{Payload: make([]byte, 10_000)}))
	if got := Append(nil, e, 1000); len(got) > 1000 || !reflect.DeepEqual(store(t, got), e) {
		t.Errorf("got %q", got)
	}
}

// Whatever a producer can store, a consumer can decode.
func FuzzEntry(f *testing.F) {
	for _, b := range samples() {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if e := store(t, b); e != nil {
			if again := store(t, Append(nil, e, math.MaxInt)); again == nil || again.Size != e.Size {
				t.Fatalf("%+v became %+v", e, again)
			}
		}
	})
}

// No header that another protocol's client writes changes the value.
func FuzzHeader(f *testing.F) {
	for _, name := range []string{metadataHeader, pulsar.BatchHeader, schemaHeader, binaryKeyHeader, sequenceHeader} {
		f.Add(name, []byte("1"))
		f.Add(name, wire.Marshal(nil, &wire.Metadata{Compression: wire.LZ4, BatchSize: new(int32(2))}))
	}
	f.Fuzz(func(t *testing.T, name string, value []byte) {
		r := record.Record{Value: []byte("v"), Headers: []record.HeaderField{{Key: name, Value: value}}}
		e := pulsar.FirstEntry([]record.Record{r}, 1)
		if got := store(t, Append(nil, &e, math.MaxInt)); got == nil || string(got.Records[0].Value) != "v" {
			t.Fatalf("got %+v", got)
		}
	})
}

// Later releases must read these headers.
func TestStoredForm(t *testing.T) {
	got := map[string]string{}
	for _, h := range store(t, samples()[0]).Records[0].Headers {
		got[h.Key] = string(h.Value)
	}
	want := map[string]string{
		"pulsar:metadata": "\x0a\x01p\x10\x04\x18\x00", "flotilla-due": "2000", "pulsar:binary-key": "1", "a": "",
		"pulsar:ordering-key": "\x00", "pulsar:event-time": "5", "pulsar:schema": string(make([]byte, 8)),
		"pulsar:property:pulsar:batch": "2", "pulsar:property:flotilla-due": "",
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %q", got)
	}
}
