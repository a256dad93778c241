package recordschemas

import (
	"encoding/binary"
	"errors"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
)

func (f *fixture) key(data string, header ...string) convert.Key {
	f.Helper()
	r := &record.Record{Key: []byte(data)}
	for _, value := range header {
		r.Headers = append(r.Headers, record.HeaderField{Key: schemaid.KeyHeader, Value: []byte(value)})
	}
	key, err := f.Key(f.Context(), &record.Header{}, r)
	if err != nil {
		f.Fatal(err)
	}
	return key
}

// expectKey takes FIELD=TEXT, or nothing for a key without a schema.
func (f *fixture) expectKey(want, data string, header ...string) {
	f.Helper()
	got := ""
	if key := f.key(data, header...); key.Decoder != nil {
		v, err := key.Decoder.Decode(key.Payload)
		if err != nil || !strings.HasPrefix(data, string(key.Prefix)+string(key.Payload)) {
			f.Fatalf("%q: %+v, %v", data, key, err)
		}
		got = key.Decoder.Type().Fields[0].Name + "=" + string(v.Items[0].Bytes)
	}
	if got != want {
		f.Errorf("%q with %q: got %q, want %q", data, header, got, want)
	}
}

const embeddedHi = `{"schema":{"type":"struct","fields":[{"type":"string","field":"e"}]},"payload":{"e":"hi"}}`

func TestKeysNameTheirSchemas(t *testing.T) {
	f := newFixture(t, settings.Raw, map[string]string{})
	f.registry.add("orders-key", schemas.Avro, avroOf("a")).Deleted = true
	f.registry.add("orders-keyboard", schemas.Avro, avroOf("b"))
	f.registry.add(":.eu:orders-key", schemas.Protobuf, `syntax = "proto3"; message K { string c = 1; }`)
	f.expectKey("a=hi", prefix(1)+avroHi)
	f.expectKey("a=hi", string(schemaid.Append(nil, schemaid.ID{GUID: schemaid.GUID{1}, HasGUID: true}, nil))+avroHi)
	f.expectKey("b=hi", avroHi, prefix(2))
	f.expectKey("c=hi", prefix(3, 0)+"\x0a\x02hi")
	f.expectKey("e=hi", embeddedHi)
	for _, plain := range []string{"", "\x00", "text", `{"schema":1}`, prefix(2) + avroHi, prefix(3, 7), prefix(4)} {
		f.expectKey("", plain)
	}
	f.expectKey("", avroHi, prefix(99))

	f.registry.add("orders-key", schemas.Avro, avroOf("d"))
	f.reads++
	f.expectKey("d=hi", prefix(4)+avroHi)
	f.cfg.Settings[metadata.KeyStrategy] = metadata.RecordNameStrategy
	f.expectKey("b=hi", prefix(2)+avroHi)
}

func TestLongsAreNotSchemaIDs(t *testing.T) {
	f := newFixture(t, settings.Raw, nil)
	f.registry.add("orders-value", schemas.Avro, avroOf("a"))
	for n := range uint64(1000) { // For 1, these are the bytes of a record of that schema.
		f.expectKey("", string(binary.BigEndian.AppendUint64(nil, n<<24|0x046869)))
	}
	if f.registry.calls != 1 {
		t.Errorf("the registry had %d calls, want 1", f.registry.calls)
	}
}

func TestKeysUseOnlyTheirTenantsSchemas(t *testing.T) {
	f := newFixture(t, settings.Latest, nil)
	f.registry.add("orders-key", schemas.Avro, avroOf("a"))
	f.expectKey("a=hi", `{"a":"hi"}`)
	for _, topic := range []string{"orders", tenancy.NewKey("other").Qualify("orders")} {
		cfg := f.cfg
		cfg.Topic = topic
		f.Resolver = New(cfg)
		f.expectKey("", prefix(1)+avroHi)
		f.expectKey("", avroHi, prefix(1))
		f.expectKey("", `{"a":"hi"}`)
	}
}

func TestKeysWaitForTheRegistry(t *testing.T) {
	f := newFixture(t, settings.Raw, nil)
	f.registry.add("orders-key", schemas.Avro, avroOf("a"))
	f.registry.down = errors.New("down")
	f.expectKey("", string(binary.BigEndian.AppendUint64(nil, 42)))
	_, err := f.Key(t.Context(), &record.Header{}, &record.Record{Key: []byte(prefix(1) + avroHi)})
	if !errors.Is(err, f.registry.down) {
		t.Errorf("got %v, want the registry's error", err)
	}
	f.registry.down = nil
	f.expectKey("a=hi", prefix(1)+avroHi)
}

func TestEmbeddedSchemasNeedTheirFeatureLevel(t *testing.T) {
	f := newFixture(t, settings.Schema, nil)
	f.expectError(true, "names no schema", embeddedHi)
	f.cfg.Columns = true
	f.expect("e=hi", embeddedHi)
	f.expectError(true, "is invalid", `{"schema":{},"payload":1}`)
}

func TestKeyEncodings(t *testing.T) {
	for _, c := range []struct {
		kind schemas.Type // empty for an embedded schema
		// stored is what tables have for text. It must never change.
		text, stored string
		// same and other have replacements in text that keep and change the encoding.
		same, other [][2]string
	}{
		{schemas.Avro, `{"type":"record","name":"K","fields":[{"name":"id","type":"int"}]}`, "avro-7bf8d6fd32c404c2",
			[][2]string{{`"K"`, `"K","doc":"d"`}, {`"int"`, `{"type":"long","connect.default":0},"default":0`}},
			[][2]string{{`"id"`, `"no"`}, {`"int"`, `["null","int"]`}, {`"int"`, `{"type":"int","logicalType":"date"}`},
				{`"K"`, `"L"`}, {`"K"`, `"K","namespace":"a"`}}},
		{schemas.Protobuf, `syntax = "proto3"; message K { int32 id = 1; }`, "protobuf-b452ec1eb308c46c",
			[][2]string{{"message K", "/* c */ message K"}, {"int32", "int64"}},
			[][2]string{{"= 1", "= 2"}, {"int32", "sint32"}, {"int32", "optional int32"}, {"K", "L"},
				{"message", "package a; message"}}},
		{schemas.JSON, `{"title":"K","properties":{"id":{"type":"integer","connect.type":"int32"}}}`, "json-7262b356d45296ee",
			[][2]string{{`"int32"`, `"int64","default":0`}},
			[][2]string{{`"id"`, `"no"`}, {"integer", "string"}, {`"K"`, `"L"`}}},
		{"", `{"type":"struct","name":"K","fields":[{"type":"int32","field":"id"}]}`, "connect-9457a390131bd317",
			[][2]string{{`"int32"`, `"int64","default":0`}},
			[][2]string{{`"id"`, `"no"`}, {"int32", "string"}, {`"int32"`, `"int32","name":"io.debezium.time.Date"`},
				{`"K"`, `"L"`}}},
	} {
		encoding := func(change [2]string) string {
			f, text := newFixture(t, settings.Raw, nil), strings.Replace(c.text, change[0], change[1], 1)
			if c.kind == "" {
				return f.key(`{"schema":` + text + `,"payload":{}}`).Encoding
			}
			f.registry.add("orders-key", c.kind, text)
			return f.key(prefix(1, 0)).Encoding
		}
		for _, change := range append(c.same, [2]string{}) {
			if got := encoding(change); got != c.stored {
				t.Errorf("%s with %q: got %s, want %s", c.text, change, got, c.stored)
			}
		}
		for _, change := range c.other {
			if got := encoding(change); got == c.stored || got == "" {
				t.Errorf("%s with %q: got %q, want another encoding", c.text, change, got)
			}
		}
	}
}
