package tables

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/tables"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/schema"
)

// converter has the schemas that a converter of Kafka Connect gives a table with the columns id and name.
type converter struct {
	// format is empty for JsonConverter.
	format     schema.Type
	key, value string
}

const (
	connectRow = `"type":"struct","fields":[{"field":"id","type":"int32"},{"field":"name","type":"string"}]`
	jsonRow    = `{"oneOf":[{"type":"null"},{"type":"object","properties":{"id":{"type":"integer"},` +
		`"name":{"oneOf":[{"type":"null"},{"type":"string"}]}}}]}`
)

var converters = map[string]converter{
	"JsonConverter": {"", `{"field":"id","type":"int32"}`,
		`{"field":"before",` + connectRow + `},{"field":"after",` + connectRow + `},{"field":"op","type":"string"},
		{"field":"source","type":"struct","fields":[{"field":"ts_ms","type":"int64"}]}`},
	"Avro": {schema.Avro, `{"type":"record","name":"Key","fields":[{"name":"id","type":"int"}]}`,
		`{"type":"record","name":"Envelope","fields":[{"name":"before","type":["null",{"type":"record","name":"Value",
		"fields":[{"name":"id","type":"int"},{"name":"name","type":["null","string"]}]}]},
		{"name":"after","type":["null","Value"]},{"name":"op","type":"string"},
		{"name":"source","type":{"type":"record","name":"Source","fields":[{"name":"ts_ms","type":"long"}]}}]}`},
	"Protobuf": {schema.Protobuf, `syntax = "proto3"; message Key { int32 id = 1; }`,
		`syntax = "proto3"; message Envelope { Value before = 1; Value after = 2; Source source = 3; string op = 4;
		message Value { int32 id = 1; optional string name = 2; } message Source { int64 ts_ms = 1; } }`},
	"JSON Schema": {schema.JSON, `{"type":"object","properties":{"id":{"type":"integer","connect.type":"int32"}}}`,
		`{"type":"object","properties":{"before":` + jsonRow + `,"after":` + jsonRow + `,"op":{"type":"string"},
		"source":{"type":"object","properties":{"ts_ms":{"type":"integer"}}}}}`},
}

// connector makes the records of the topic t.
type connector struct {
	*site
	converter
}

func startConnector(t *testing.T, format converter, mode settings.Mode, upsert bool) *connector {
	s := startWithColumns(t)
	s.c.CreateTopic("t", 1, 1,
		tableSettings(mode, settings.EnvelopeKey, "debezium", settings.UpsertKey, fmt.Sprint(upsert))...)
	return &connector{s, format}
}

func (c *connector) encode(subject, definition, text string) string {
	c.Helper()
	if c.format == "" {
		return embedded(definition, text)
	}
	parsed, err := schema.Parse(c.format, definition, nil)
	c.must(err)
	payload, err := parsed.FromJSON([]byte(text), nil)
	c.must(err)
	return c.register(subject, client.Schema{Type: string(c.format), Text: definition}) + string(payload)
}

// keyOf returns no key for 0.
func (c *connector) keyOf(id int) string {
	if id == 0 {
		return ""
	}
	return c.encode("t-key", c.key, fmt.Sprintf(`{"id":%d}`, id))
}

func eventText(op string, id int, name string) string {
	before, after := "null", fmt.Sprintf(`{"id":%d,"name":%q}`, id, name)
	switch op {
	case "d":
		before, after = after, before
	case "t", "m":
		after = "null"
	}
	return fmt.Sprintf(`{"before":%s,"after":%s,"op":%q,"source":{"ts_ms":5}}`, before, after, op)
}

func (c *connector) event(op string, id int, name string) *client.Record {
	return pair(c.keyOf(id), c.encode("t-value", c.value, eventText(op, id, name)))
}

func (c *connector) tombstone(id int) *client.Record { return pair(c.keyOf(id), "") }

func (s *site) awaitLastError(topic, text string) tables.Table {
	s.Helper()
	return s.awaitTable(topic, "reports "+text, func(t tables.Table) bool { return strings.Contains(t.LastError, text) })
}

func TestDebeziumTableMirrorsTheDatabase(t *testing.T) {
	t.Parallel()
	for name, format := range converters {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startConnector(t, format, settings.Schema, true)
			const paths = "flotilla_key.id id name"
			c.send(c.event("r", 1, "a"), c.event("r", 2, "b"), c.event("c", 3, "c"), c.event("c", 4, "d"))
			c.awaitColumns("t", paths, "1 1 a", "2 2 b", "3 3 c", "4 4 d")

			// Row 2 is deleted without a tombstone, and row 3 gets the primary key 5.
			c.send(c.event("u", 1, "e"), c.event("d", 2, "b"), c.event("d", 3, "c"), c.tombstone(3), c.event("c", 5, "c"),
				c.event("u", 4, "__debezium_unavailable_value"))
			c.awaitColumns("t", paths, "1 1 e", "4 4 - !", "5 5 c")
			c.awaitLastError("t", "REPLICA IDENTITY")

			// A wider primary key has another schema, and so other bytes.
			c.key = strings.NewReplacer("int32", "int64", `"int"`, `"long"`).Replace(c.key)
			c.send(c.event("u", 4, "f"), c.event("d", 5, "c"), c.event("c", 0, "no key"))
			c.awaitColumns("t", paths, "1 1 e", "4 4 f", "- - - !")
			if got := c.awaitLastError("t", "primary key"); got.Reason != "" {
				t.Errorf("the table has the warning %q", got.Reason)
			}

			c.send(c.event("c", 6, "g"), c.event("t", 0, ""), c.event("c", 7, "h"))
			c.awaitColumns("t", paths, "7 7 h")
		})
	}
}

func TestDebeziumWithoutUpsertsKeepsEachChange(t *testing.T) {
	t.Parallel()
	c := startConnector(t, converters["Avro"], settings.Schema, false)
	c.send(c.event("c", 1, "a"), c.event("u", 1, "b"), c.event("d", 1, "b"), c.tombstone(1), c.event("c", 0, "keyless"),
		c.event("t", 0, ""), c.event("m", 0, ""))
	const paths = "flotilla_change.op flotilla_change.timestamp flotilla_key.id name after.name"
	want := []string{"c 5000 1 a -", "u 5000 1 b -", "d 5000 1 b -", "- - 1 - -", "c 5000 - keyless -", "t 5000 - - -",
		"- - - - - !"}
	c.awaitColumns("t", paths, want...)

	c.set("t", settings.EnvelopeKey, "none")
	c.send(c.event("c", 2, "wrapped"))
	c.awaitColumns("t", paths, append(want, "- - 2 - wrapped")...)
}

func TestDebeziumRefusesRawModeAndReadsPlainJSON(t *testing.T) {
	t.Parallel()
	c := startConnector(t, converters["JSON Schema"], settings.Off, true)
	c.send(pair(`{"id":1}`, eventText("c", 1, "a")), pair(`{"id":2}`, eventText("c", 2, "b")),
		pair(`{"id":1}`, eventText("d", 1, "a")))
	const reason = "set iceberg.mode to schema or latest"
	raw := settingsMap(tableSettings(settings.Raw, settings.EnvelopeKey, "debezium"))
	c.refused(errorOf(c.admin.AlterTopic(t.Context(), "t", raw, nil)), client.CodeInvalidConfig, reason)
	c.refused(errorOf(c.admin.CreateTopic(t.Context(), client.TopicSpec{Name: "u", Settings: raw})),
		client.CodeInvalidConfig, reason)
	c.register("t-key", client.Schema{Type: "JSON", Text: c.key})
	c.register("t-value", client.Schema{Type: "JSON", Text: c.value})
	c.set("t", settings.ModeKey, string(settings.Latest))
	c.awaitColumns("t", "flotilla_key.id name", "2 b")
}

// The rows are those of ExtractNewRecordState with delete.tombstone.handling.mode=rewrite-with-tombstone.
func TestUnwrappedEventsOfDebezium(t *testing.T) {
	t.Parallel()
	s := startWithColumns(t)
	s.c.CreateTopic("t", 1, 1, tableSettings(settings.Schema, settings.UpsertKey, "true")...)
	row := func(id int, name string, deleted bool) *client.Record {
		return pair(fmt.Sprint(id), embedded(`{"field":"id","type":"int32"},{"field":"name","type":"string"},`+
			`{"field":"__deleted","type":"string"}`, fmt.Sprintf(`{"id":%d,"name":%q,"__deleted":"%t"}`, id, name, deleted)))
	}
	s.send(row(1, "large", false), row(1, "__debezium_unavailable_value", false), row(2, "b", true))
	s.awaitColumns("t", "id name __deleted", "1 - false !", "2 b true")
	s.awaitLastError("t", "REPLICA IDENTITY")
	s.send(row(1, "a", false), pair("2", ""))
	s.awaitColumns("t", "id name __deleted", "1 a false")
}
