package tables

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/internal/tables"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
)

// awaitReconversion checks the result of the latest reconversion of the table t, and the table's totals.
func (s *site) awaitReconversion(converted, failed, rows int64) tables.Table {
	s.Helper()
	got := s.awaitTable("t", "has tried its error rows",
		func(t tables.Table) bool { return t.Reconversion.FinishedMs > 0 })
	r := got.Reconversion
	if r.Converted != converted || r.Failed != failed || got.ErrorRows != failed || got.Rows != rows {
		s.Fatalf("got %+v, want %d converted, %d failed and %d rows", got, converted, failed, rows)
	}
	return got
}

func (s *site) reconvert(converted, failed, rows int64) tables.Table {
	s.Helper()
	s.ok(s.admin.ReconvertTable(s.Context(), "t"))
	return s.awaitReconversion(converted, failed, rows)
}

func prefixOf(id int32) string { return string(schemaid.Append(nil, schemaid.ID{Number: id}, nil)) }

// importSchema registers a schema with an ID that records have used already.
func (s *site) importSchema(subject string, id int32, schema client.Schema) {
	s.Helper()
	s.must(s.admin.AlterSchemaConfig(s.Context(), subject,
		client.SchemaConfigChange{Set: client.SchemaConfig{Mode: "IMPORT"}, Force: true}))
	s.ok(s.admin.RegisterSchema(s.Context(), client.SchemaSpec{Subject: subject, Schema: schema, ID: id, Version: id}))
}

func TestReconversionOutlastsTheRecordsAndTheCommitter(t *testing.T) {
	withEachCatalog(t, func(t *testing.T, w warehouse) {
		s := start(t, w, 3, withMetrics)
		s.c.CreateTopic("t", 1, 3, tableSettings(settings.Schema)...)
		known := s.register("t-value", avroID)
		s.produce("t", known+avroLong(1), prefixOf(70)+avroLong(2)+avroString("late"), "junk")
		s.awaitCount("t", 3)
		s.ok(s.admin.DeleteRecords(t.Context(), client.TopicPartition{Topic: "t"}, 3))
		s.reconvert(0, 2, 3)

		s.importSchema("t-value", 70, avroNamed)
		s.store.SetDown(true)
		s.ok(s.admin.ReconvertTable(t.Context(), "t"))
		s.c.Crash(s.c.Leader("t", 0))
		s.store.SetDown(false)
		s.asked = s.c.Leader("t", 0)
		s.awaitColumns("t", "flotilla.offset id name", "0 1 -", "1 2 late", "2 - - !")
		if got := s.awaitReconversion(1, 1, 3); !strings.Contains(got.Reconversion.LastError, "names no schema") {
			t.Errorf("the table is %+v", got)
		}
		s.c.Produce("t", 0, known+avroLong(4))
		s.until("the metrics have the new row", func() bool { return s.metric(`flotilla_table_rows{topic="t"}`) == 4 })
		if got := s.metric(`flotilla_table_error_rows_total{topic="t"}`); got != 2 {
			t.Errorf("the counter of error rows has changed to %v", got)
		}
	})
}

func TestReconversionAppliesDeletesAndTruncations(t *testing.T) {
	t.Parallel()
	c := startConnector(t, converters["Avro"], settings.Schema, true)
	late := func(op string, id int, name string) *client.Record {
		r := c.event(op, id, name)
		copy(r.Value, prefixOf(70))
		return r
	}
	c.send(c.event("c", 1, "truncated"), late("c", 2, "truncated"), late("t", 0, ""),
		late("c", 3, "kept"), late("c", 4, "replaced"), late("c", 5, "deleted"), c.event("c", 6, "deleted"),
		c.event("u", 4, "new"), c.tombstone(5), late("d", 6, "deleted"))
	const paths = "flotilla_key.id name"
	c.awaitColumns("t", paths, "1 truncated", "2 - !", "- - !", "3 - !", "4 new", "6 - !")
	c.importSchema("t-value", 70, client.Schema{Text: strings.Replace(c.value, "Envelope", "Late", 1)})
	c.reconvert(3, 0, 2)
	c.awaitColumns("t", paths, "3 kept", "4 new")
	c.send(c.event("u", 3, "again"))
	c.awaitColumns("t", paths, "3 again", "4 new")
}

func TestReconversionOfKeysWhoseSchemaWasUnknown(t *testing.T) {
	t.Parallel()
	s := startWithColumns(t)
	s.c.CreateTopic("t", 1, 1, tableSettings(settings.Schema, settings.UpsertKey, "true")...)
	s.send(pair(prefixOf(70)+avroLong(1), prefixOf(70)+avroLong(10)))
	s.awaitColumns("t", "flotilla_key.id id", "- - !")
	s.importSchema("t-key", 70, avroID)
	s.reconvert(1, 0, 1)

	// The tombstone has the same key as the error row, with another schema ID.
	s.send(pair(prefixOf(71)+avroLong(2), prefixOf(71)+avroLong(20)), pair(prefixOf(70)+avroLong(2), ""),
		pair(prefixOf(70)+avroLong(3), prefixOf(71)+avroLong(30)))
	s.awaitColumns("t", "flotilla_key.id id", "1 10", "- - !", "3 - !")
	s.importSchema("t-key", 71, client.Schema{Text: strings.Replace(avroID.Text, `"R"`, `"S"`, 1)})
	if got := s.reconvert(1, 1, 3); !strings.Contains(got.LastError, "may have replaced or deleted") {
		t.Errorf("the table is %+v", got)
	}
	s.awaitColumns("t", "flotilla_key.id id", "1 10", "- - !", "3 30")
}

// No row tells the table about the schema of the tombstone's key.
func TestReconversionAfterATombstoneWithAnUnknownSchema(t *testing.T) {
	t.Parallel()
	s := startWithColumns(t)
	s.c.CreateTopic("t", 1, 1, tableSettings(settings.Schema, settings.UpsertKey, "true")...)
	s.send(pair(prefixOf(70)+avroLong(1), prefixOf(70)+avroLong(10)),
		pair(prefixOf(71)+avroLong(1), ""), pair("last", "junk"))
	s.awaitColumns("t", "id", "- !", "- !")
	s.importSchema("t-key", 70, avroID)
	if got := s.reconvert(0, 2, 2); !strings.Contains(got.Reason, "schema of some keys was unknown") {
		t.Errorf("the table is %+v", got)
	}
}

func TestReconversionWaitsForTheUpgrade(t *testing.T) {
	t.Parallel()
	s := start(t, builtinCatalog(t), 1, func(cfg *broker.Config) {
		cfg.Seams.Levels = feature.Range{Oldest: 1, Newest: feature.Tables}
	})
	s.createFilled("t")
	s.refused(errorOf(s.admin.ReconvertTable(t.Context(), "t")), client.CodePolicyViolation, "feature level")
}
