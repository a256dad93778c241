package tables

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/tables"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/schema/pubsubschema"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
)

// All schemas have the column id, and all but the first have name too.
var (
	avroID    = client.Schema{Text: `{"type":"record","name":"R","fields":[{"name":"id","type":"long"}]}`}
	avroNamed = client.Schema{Text: `{"type":"record","name":"R","fields":[{"name":"id","type":"long"},` +
		`{"name":"name","type":"string","default":""}]}`}
	protobufNamed = client.Schema{Type: "PROTOBUF",
		Text: `syntax = "proto3"; message R { int64 id = 1; string name = 2; }`}
	jsonNamed = client.Schema{Type: "JSON",
		Text: `{"type":"object","properties":{"id":{"type":"integer"},"name":{"type":"string"}}}`}
)

// register returns the prefix of the schema's records.
func (s *site) register(subject string, schema client.Schema) string {
	s.Helper()
	v, err := s.admin.RegisterSchema(s.Context(), client.SchemaSpec{Subject: subject, Schema: schema})
	s.must(err)
	var indexes []int
	if schema.Type == protobufNamed.Type {
		indexes = []int{0}
	}
	return string(schemaid.Append(nil, schemaid.ID{Number: v.ID}, indexes))
}

func avroLong(n int) string { return string(binary.AppendVarint(nil, int64(n))) }

func avroString(text string) string { return avroLong(len(text)) + text }

// meaning notes the columns of a payload, and returns the payload.
func (s *site) meaning(payload, columns string) []byte {
	s.columns[payload] = columns
	return []byte(payload)
}

// undecodable notes that a payload becomes an error row.
func (s *site) undecodable(payload string) []byte { return s.meaning(payload, "raw="+payload) }

func TestEachFormatOfSchemas(t *testing.T) {
	t.Parallel()
	s := start(t, builtinCatalog(t), 1)
	s.c.CreateTopic("t", 1, 1, tableSettings(settings.Schema)...)
	avro, protobuf := s.register("t-value", avroNamed), s.register("protobuf", protobufNamed)
	json := s.register("json", jsonNamed)
	s.register("of-pubsub", avroNamed)
	message := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), 2)
	message = protowire.AppendString(protowire.AppendTag(message, 2, protowire.BytesType), "protobuf")
	s.send(
		&client.Record{Topic: "t", Value: s.meaning(avro+avroLong(1)+avroString("avro"), "id=1 name=avro")},
		&client.Record{Topic: "t", Value: s.meaning(protobuf+string(message), "id=2 name=protobuf")},
		&client.Record{Topic: "t", Value: s.meaning(json+`{"id":3,"name":"json"}`, "id=3 name=json")},
		&client.Record{Topic: "t", Value: s.meaning(avroLong(4)+avroString("pubsub"), "id=4 name=pubsub"),
			Headers: []client.Header{
				{Key: pubsubschema.NameHeader, Value: []byte("projects/p/schemas/of-pubsub")},
				{Key: pubsubschema.EncodingHeader, Value: []byte(pubsubschema.Binary)},
				{Key: pubsubschema.RevisionHeader, Value: []byte(pubsubschema.RevisionID(1))}}},
	)
	// The writer header must name the producer and the sequence of its batch, which are -1 without idempotence.
	writer := pulsar.Writer(-1, -1)
	s.must(s.producer(client.WithIdempotence(false)).Produce(t.Context(),
		&client.Record{Topic: "t", Value: s.meaning(avroLong(5)+avroString("pulsar"), "id=5 name=pulsar"),
			Headers: []client.Header{{Key: pulsar.HeaderPrefix + "schema", Value: make([]byte, 8)},
				{Key: writer.Key, Value: writer.Value}}}))
	s.send(
		&client.Record{Topic: "t", Value: s.undecodable(json + `{"id":"text"}`)},
		&client.Record{Topic: "t", Value: s.undecodable(string(schemaid.Append(nil, schemaid.ID{Number: 9999}, nil)))},
	)
	if got := s.awaitEqual("t", 7); got.ErrorRows != 2 || !strings.Contains(got.LastError, "9999") {
		t.Errorf("got %+v, want two error rows, of which the last names its unknown schema", got)
	}
}

func TestLatestWaitsForItsSchema(t *testing.T) {
	t.Parallel()
	s := start(t, builtinCatalog(t), 1)
	s.c.CreateTopic("t", 1, 1, tableSettings(settings.Latest, settings.SubjectKey, "readings")...)
	s.register("other", avroID)
	s.send(&client.Record{Topic: "t", Value: s.meaning(`{"id":1,"name":"a"}`, "id=1 name=a")},
		&client.Record{Topic: "t", Value: s.meaning(`{"id":2}`, "id=2")},
		&client.Record{Topic: "t", Value: s.undecodable("no JSON")})
	if got := s.awaitState("t", tables.Retrying, `"readings"`); got.Rows != 0 {
		t.Errorf("the table has rows without a schema: %+v", got)
	}
	s.register("readings", jsonNamed)
	if got := s.awaitEqual("t", 3); got.ErrorRows != 1 {
		t.Errorf("got %+v, want one error row", got)
	}
}

func TestExistingRecords(t *testing.T) {
	t.Parallel()
	s := start(t, builtinCatalog(t), 1)
	s.c.CreateTopic("tiered", 1, 1, "remote.storage.enable", "true", "local.retention.bytes", "0",
		"segment.bytes", smallSegments)
	s.produce("tiered", largeValues(10)...)
	s.c.CreateTopic("late", 1, 1)
	s.produce("late", "a", "b", "c")
	s.set("late", tableSettings(settings.Raw, settings.StartKey, "latest")...)
	s.c.Eventually("the sealed segments are evicted", func() error {
		first, err := s.earliest("tiered", 0)
		if err == nil && first.LocalStart < 6 {
			return fmt.Errorf("%+v", first)
		}
		return err
	})
	s.set("tiered", tableSettings(settings.Raw)...)
	s.awaitEqual("tiered", 10)

	s.awaitState("late", tables.Running, "")
	s.send(&client.Record{Topic: "late", Value: []byte{}}, &client.Record{Topic: "late", Key: []byte("deleted")})
	if got := s.awaitRows("late", s.committed("late")[3:]); got.Rows != 2 || got.Missed != 0 {
		t.Errorf("got %+v, want two rows and no missed offsets", got)
	}
}

func TestSettingsNeedTheirFeatureLevel(t *testing.T) {
	t.Parallel()
	s := start(t, builtinCatalog(t), 1, func(cfg *broker.Config) {
		cfg.Seams.Levels = feature.Range{Oldest: 1, Newest: feature.Tables - 1}
	})
	set := map[string]string{settings.ModeKey: string(settings.Raw)}
	s.refused(errorOf(s.admin.CreateTopic(t.Context(), client.TopicSpec{Name: "new", Settings: set})),
		client.CodeInvalidConfig, "feature level 10")
	s.c.CreateTopic("t", 1, 1)
	s.refused(errorOf(s.admin.AlterTopic(t.Context(), "t", set, nil)), client.CodeInvalidConfig, "feature level 10")
}
