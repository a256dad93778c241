package recordschemas

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/keyid"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/proto/record"
)

// keyIDs returns the IDs of keys in each format, or "null".
type keyIDs struct{ *testing.T }

func (k keyIDs) fixture(mode settings.Mode) *fixture {
	f := newFixture(k.T, mode, nil)
	f.cfg.Columns = true
	return f
}

func (k keyIDs) of(key convert.Key, err error) string {
	k.Helper()
	if key.Decoder == nil || err != nil {
		k.Fatalf("the key has no schema: %v", err)
	}
	v, err := key.Decoder.Decode(key.Payload)
	if err != nil {
		k.Fatalf("%q: %v", key.Payload, err)
	}
	if v.Null {
		return "null"
	}
	return fmt.Sprintf("%x", keyid.NewEncoder(key.Name, key.Decoder.Type(), key.Syntax).Identify(v, key.Payload).ID)
}

func (k keyIDs) registered(mode settings.Mode, kind schemas.Type, text, key string) string {
	f := k.fixture(mode)
	f.registry.add("orders-key", kind, text)
	return k.of(f.key(key), nil)
}

func (k keyIDs) avro(text, payload string) string {
	return k.registered(settings.Raw, schemas.Avro, text, prefix(1)+payload)
}

func (k keyIDs) latest(text, payload string) string {
	return k.registered(settings.Latest, schemas.Avro, text, payload)
}

func (k keyIDs) json(text, payload string) string {
	return k.registered(settings.Raw, schemas.JSON, text, prefix(1)+payload)
}

func (k keyIDs) protobuf(fields, payload string) string {
	text := `syntax = "proto3"; package a; import "google/protobuf/timestamp.proto"; message K {` + fields + "}"
	return k.registered(settings.Raw, schemas.Protobuf, text, prefix(1, 0)+payload)
}

func (k keyIDs) embedded(key string) string { return k.of(k.fixture(settings.Raw).key(key), nil) }

func (k keyIDs) pulsar(kind, definition, key string) string {
	f := k.fixture(settings.Schema)
	v := opaqueVersion("KEY_VALUE", sized(definition)+sized(""), "kv.encoding.type", "SEPARATED",
		"key.schema.type", kind)
	f.registry.add("orders-value", v.Type, v.Text).Properties = v.Properties
	return k.of(f.Key(k.Context(), &record.Header{}, &record.Record{Key: []byte(key),
		Headers: []record.HeaderField{{Key: pulsar.HeaderPrefix + "schema", Value: make([]byte, 8)}}}))
}

func TestKeysHaveOneIDInEveryFormat(t *testing.T) {
	const (
		xy = `{"type":"record","name":"a.K","fields":[{"name":"x","type":"int"},{"name":"y","type":"int"}]}`
		yx = `{"type":"record","name":"K","namespace":"a","fields":[{"name":"y","type":["null","long"]},` +
			`{"name":"x","type":{"type":"bytes","logicalType":"decimal","precision":5,"scale":1}}]}`
		object  = `{"title":"a.K","type":"object","properties":{"x":{"type":"integer"},"y":{"type":"integer"}}}`
		connect = `{"type":"struct","name":"a.K","fields":[{"field":"x","type":"int8"},{"field":"y","type":"int64"}]}`

		message, at, number = "int32 x = 1; int32 y = 2;", "google.protobuf.Timestamp at = 1;", `{"type":"number"}`
	)
	k, zeros := keyIDs{t}, strings.Repeat("\x00", 11)
	restored := k.fixture(settings.Latest)
	restored.cfg.Subject = "earlier-value"
	restored.registry.add("earlier-key", schemas.Avro, xy)
	foreign := func(key string) string {
		return k.of(restored.ForeignKey(t.Context(), &record.Record{Key: []byte(key)}))
	}
	groups := map[string]int{}
	for i, same := range [][]string{
		{k.avro(xy, "\x02\x04"), k.avro(yx, "\x02\x04\x02\x0a"), k.avro(`["null",`+xy+"]", "\x02\x02\x04"),
			k.protobuf(message, "\x08\x01\x10\x02"), k.protobuf(message, "\x10\x02\x08\x01"),
			k.json(object, `{"x":1,"y":2}`), k.json(object, ` {"y": 2.0, "x": 1}`), foreign(prefix(1) + "\x02\x04"),
			k.embedded(`{"schema":` + connect + `,"payload":{"x":1,"y":2}}`),
			k.embedded(` { "payload": {"y":2, "x":1}, "schema": ` + connect + " }\n")},
		{k.avro(xy, "\x04\x02")},
		{k.avro(strings.Replace(xy, "a.K", "b.K", 1), "\x02\x04")},
		{k.protobuf(message, "\x08\x01\x10\x02\x18\x01")}, {k.protobuf(message, "\x08\x01\x10\x02\x18\x02")},
		{k.protobuf(message, ""), k.protobuf(message, "\x08\x00")},
		{k.protobuf(at, "\x0a\x02\x10\x01")}, {k.protobuf(at, "\x0a\x02\x10\x02")},
		{k.json(object, `{"x":1,"y":2,"z":{"a":1,"b":[]}}`), k.json(object, `{"z":{"b":[],"a":1e0},"x":1,"y":2}`)},
		{k.json(number, "9007199254740992"), k.latest(`"double"`, "9007199254740992.0")},
		{k.json(number, "9007199254740993"), k.latest(`"double"`, "9007199254740993.0")},
		{k.latest(`"float"`, "16777216")}, {k.latest(`"float"`, "16777217")},
		{k.latest(xy, `{"x":1,"y":2}`), k.latest(xy, `{ "y":2, "x":1 }`), foreign(`{"y":2,"x":1}`)},
		{k.pulsar("AVRO", xy, "\x02\x04"), k.pulsar("JSON", xy, `{"y":2, "x":1}`)},
		{k.pulsar("INT8", "", "\x07"), k.pulsar("INT16", "", "\x00\x07"), k.avro(`"long"`, "\x0e")},
		{k.pulsar("INSTANT", "", zeros+"\x01")}, {k.pulsar("INSTANT", "", zeros+"\x02")},
		{"null", k.avro(`["null","int"]`, "\x00"), k.avro(`"null"`, ""), k.avro(`["null","int","string"]`, "\x00"),
			k.json(`{"type":["null","string"]}`, "null"), k.latest(xy, "null"),
			k.embedded(`{"schema":null,"payload":null}`), k.pulsar("AVRO", `["null","int"]`, "\x00")},
	} {
		if other, taken := groups[same[0]]; taken {
			t.Errorf("the groups %d and %d have one ID", other, i)
		}
		groups[same[0]] = i
		for j, id := range same {
			if id != same[0] {
				t.Errorf("key %d of group %d has the ID %s, and the first has %s", j, i, id, same[0])
			}
		}
	}
}
