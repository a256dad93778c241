package tables

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/internal/tables"
	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/commit"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tables/tablestest"
)

func TestAnUpgradedTableCanBeDropped(t *testing.T) {
	t.Parallel()
	s := start(t, externalCatalog(t), 1)
	upgrade := func(topic string) (*format.Metadata, []row) {
		s.createFilled(topic, settings.DeleteWithTopicKey, "true")
		m, rows := s.mustMetadata(topic), s.committed(topic)
		s.catalog.SetRules(tablestest.Rules{Upgraded: []string{m.UUID}})
		s.produce(topic, "d")
		s.awaitState(topic, tables.Stopped, "its version is 3")
		return m, rows
	}
	m, rows := upgrade("kept")
	s.must(s.admin.DropTable(t.Context(), "kept", true))
	s.awaitEqual("kept", 4)
	s.wantRows(m, rows)

	m, _ = upgrade("purged")
	s.must(s.admin.DropTable(t.Context(), "purged", false))
	s.awaitPurged(m.Location)
	s.awaitEqual("purged", 4)

	m, _ = upgrade("deleted")
	s.must(s.admin.DeleteTopic(t.Context(), "deleted"))
	s.awaitPurged(m.Location)
}

func TestTheStepsOfAStopLeadToANewTable(t *testing.T) {
	t.Parallel()
	s := start(t, externalCatalog(t), 1)
	entry := func(name string) format.Catalog { return s.catalog.Table(broker.DefaultIcebergNamespace, name) }
	stop := func(topic string, u format.Update, steps string) {
		s.createFilled(topic)
		s.ok(entry(topic).Commit(t.Context(), format.Commit{Updates: []format.Update{u}}))
		s.produce(topic, "d")
		s.awaitState(topic, tables.Stopped, steps)
	}
	stop("unmarked", format.RemoveProperties(commit.ProgressProperty),
		"to another name, or rename or drop the catalog's table. Then run `flotilla table delete`")
	s.set("unmarked", settings.TableNameKey, "other")
	s.must(s.admin.DropTable(t.Context(), "unmarked", false))
	s.awaitCount("unmarked", 4)
	s.ok(entry("unmarked").Load(t.Context()))

	stop("malformed", format.SetProperties(map[string]string{commit.ProgressProperty: "?"}),
		"drop the catalog's table, and then run `flotilla table delete`")
	s.must(entry("malformed").Drop(t.Context()))
	s.must(s.admin.DropTable(t.Context(), "malformed", false))
	s.awaitEqual("malformed", 4)

	foreign, err := entry("taken").Create(t.Context(), format.Definition{Schema: columns.Base()})
	s.must(err)
	s.catalog.SetRules(tablestest.Rules{Upgraded: []string{foreign.Metadata.UUID}})
	s.c.CreateTopic("taken", 1, 1, tableSettings(settings.Raw)...)
	s.awaitState("taken", tables.Stopped, "drop the catalog's table, and then run `flotilla table resume`")
	s.must(entry("taken").Drop(t.Context()))
	s.ok(s.admin.ResumeTable(t.Context(), "taken"))
	s.awaitState("taken", tables.Running, "")
}
