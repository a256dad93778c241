package tables

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tables"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestModeOffAndOn(t *testing.T) {
	t.Parallel()
	s := start(t, builtinCatalog(t), 1)
	before := s.createFilled("t")
	s.set("t", settings.ModeKey, string(settings.Off))
	s.produce("t", "d", "e")
	s.awaitState("t", tables.Detached, "iceberg.mode=off")
	s.wantRows(s.mustMetadata("t"), s.committed("t")[:3])
	s.set("t", settings.ModeKey, string(settings.Raw))
	if got := s.awaitEqual("t", 5); got.Location != before.Location {
		t.Errorf("the table has moved from %s to %s", before.Location, got.Location)
	}
}

func TestDeletedTopic(t *testing.T) {
	withEachCatalog(t, func(t *testing.T, w warehouse) {
		s := start(t, w, 1)
		kept, purged := s.createFilled("kept"), s.createFilled("purged", settings.DeleteWithTopicKey, "true")
		want := s.committed("kept")
		s.must(s.admin.DeleteTopic(t.Context(), "kept"))
		s.must(s.admin.DeleteTopic(t.Context(), "purged"))
		s.awaitNoTable("purged")
		s.awaitPurged(purged.Location)
		if _, err := s.metadata("purged"); err == nil {
			t.Error("the catalog still has the table that was deleted with its topic")
		}
		s.awaitState("kept", tables.Detached, "deleted")
		s.wantRows(s.mustMetadata("kept"), want)

		// The new topic is longer than the old one, so its offsets alone would fit the table.
		s.c.CreateTopic("kept", 1, 1, tableSettings(settings.Raw)...)
		s.c.Produce("kept", 0, "v", "w", "x", "y", "z")
		s.awaitState("kept", tables.Stopped, "earlier topic")
		s.refused(errorOf(s.admin.ResumeTable(t.Context(), "kept")), client.CodePolicyViolation, "earlier topic")
		s.wantRows(s.mustMetadata("kept"), want)
		s.must(s.admin.DropTable(t.Context(), "kept", false))
		s.awaitEqual("kept", 5)
		s.awaitPurged(kept.Location)
	})
}

func TestDrop(t *testing.T) {
	withEachCatalog(t, func(t *testing.T, w warehouse) {
		s := start(t, w, 1)
		s.createFilled("t")
		first, want := s.mustMetadata("t"), s.committed("t")
		s.must(s.admin.DropTable(t.Context(), "t", true))
		second := s.awaitEqual("t", 3)
		if second.Location == first.Location {
			t.Fatalf("the new table has the location of the dropped one: %+v", second)
		}
		s.set("t", settings.ModeKey, string(settings.Off))
		s.must(s.admin.DropTable(t.Context(), "t", false))
		s.awaitNoTable("t")
		s.awaitPurged(second.Location)
		s.wantRows(first, want)
		s.refused(s.admin.DropTable(t.Context(), "t", false), client.CodeUnknownTopicOrPartition, "has no table")
	})
}

func TestDropWithoutGCKeepsTheFiles(t *testing.T) {
	t.Parallel()
	s := start(t, externalCatalog(t), 1)
	s.createFilled("t", settings.DeleteWithTopicKey, "true")
	off := format.SetProperties(map[string]string{format.GCProperty: "false"})
	entry := s.catalog.Table(broker.DefaultIcebergNamespace, "t")
	s.ok(entry.Commit(t.Context(), format.Commit{Updates: []format.Update{off}}))
	first, want := s.mustMetadata("t"), s.committed("t")
	s.refused(s.admin.DropTable(t.Context(), "t", false), client.CodePolicyViolation, "--keep-files")

	s.must(s.admin.DeleteTopic(t.Context(), "t"))
	s.awaitNoTable("t")
	// The next table of the name begins only when the removal has ended.
	s.c.CreateTopic("t", 1, 1, tableSettings(settings.Raw)...)
	s.c.Produce("t", 0, "v")
	s.awaitEqual("t", 1)
	s.wantRows(first, want)
}

func TestTableAsAReader(t *testing.T) {
	t.Parallel()
	s := start(t, builtinCatalog(t), 1, func(cfg *broker.Config) { cfg.MetricsAddr = "127.0.0.1:0" })
	s.createFilled("t")
	s.pause("t")
	s.produce("t", "d", "e")
	if got := s.awaitState("t", tables.Paused, ""); got.Lag != 2 || got.Rows != 3 {
		t.Errorf("got %+v, want a lag of 2 after 3 rows", got)
	}
	s.wantReader(2, true)
	s.awaitMetrics(`flotilla_table_state{state="paused",topic="t"} 1`, `flotilla_table_lag_records{topic="t"} 2`,
		`flotilla_table_rows{topic="t"} 3`,
		`flotilla_reader_backlog_messages{kind="iceberg-table",reader="t",topic="t"} 2`)
	s.wantRows(s.mustMetadata("t"), s.committed("t")[:3])

	s.unpause("t")
	s.awaitEqual("t", 5)
	s.wantReader(0, false)
	s.awaitMetrics(`flotilla_table_state{state="running",topic="t"} 1`, `flotilla_table_rows{topic="t"} 5`,
		`flotilla_table_error_rows_total{topic="t"} 0`, `flotilla_table_missed_offsets_total{topic="t"} 0`,
		`flotilla_table_commit_interval_seconds{topic="t"} 0.1`,
		`flotilla_table_caught_up_timestamp_seconds{topic="t"}`, `flotilla_table_last_commit_timestamp_seconds{topic="t"}`)
}

func (s *site) wantReader(backlog int64, paused bool) {
	s.Helper()
	list, err := s.admin.ListReaders(s.Context(), "t", "")
	s.must(err)
	if len(list.Readers) != 1 {
		s.Fatalf("the readers are %+v", list)
	}
	if r := list.Readers[0]; r.ReaderRef != readerOf("t") || r.Backlog != backlog || r.Paused != paused {
		s.Errorf("got %+v, want the table with a backlog of %d, paused: %t", r, backlog, paused)
	}
}

// awaitMetrics waits for lines of the metrics. A series without a value matches any value.
func (s *site) awaitMetrics(want ...string) {
	s.Helper()
	web := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	s.c.Eventually("the metrics", func() error {
		resp, err := web.Get("http://" + s.broker().MetricsAddr() + "/metrics")
		s.must(err)
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		s.must(err)
		got := slices.DeleteFunc(strings.Split(string(body), "\n"),
			func(line string) bool { return !strings.Contains(line, `topic="t"`) })
		for _, line := range want {
			matches := func(served string) bool { return served == line || strings.HasPrefix(served, line+" ") }
			if !slices.ContainsFunc(got, matches) {
				return fmt.Errorf("%s is missing from\n%s", line, strings.Join(got, "\n"))
			}
		}
		return nil
	})
}

func TestTenantDeletion(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	ca, _, err := secure.OpenAuthority(dir)
	if err == nil {
		err = ca.IssueBroker(filepath.Join(dir, "1"), "1", nil, time.Hour)
	}
	if err != nil {
		t.Fatal(err)
	}
	s := start(t, builtinCatalog(t), 1, func(cfg *broker.Config) {
		cfg.TLSDir, cfg.SuperUsers = filepath.Join(dir, "1"), []api.Principal{{Type: api.UserPrincipal, Name: "broker-1"}}
	})
	acme, ada := s.createTenant("acme")
	want := []row{{columns: "value=a"}}
	create := func(topic string, more ...string) *format.Metadata {
		s.ok(ada.CreateTopic(t.Context(), api.CreateTopicRequest{Name: topic, Partitions: 1,
			Settings: settingsMap(tableSettings(settings.Raw, more...))}))
		s.awaitState(acme.Qualify(topic), tables.Running, "")
		s.appendAs(ada, topic, "a")
		s.awaitRows(acme.Qualify(topic), want)
		return s.mustMetadata(acme.Qualify(topic))
	}

	kept := create("kept")
	s.must(ada.DeleteTopic(t.Context(), api.DeleteTopicRequest{Name: "kept"}))
	s.refused(s.admin.DeleteTenant(t.Context(), "acme", false), client.CodePolicyViolation, "Iceberg tables")
	purged := create("purged", settings.DeleteWithTopicKey, "true")
	s.must(s.admin.DeleteTenant(t.Context(), "acme", true))
	s.awaitPurged(purged.Location)
	s.wantRows(kept, want)
	list, err := s.admin.ListTables(t.Context())
	if err != nil || len(list.Tables) > 0 {
		t.Errorf("after the tenant's deletion, the tables are %+v, %v", list.Tables, err)
	}
}

// createTenant also returns the broker as a user of the tenant sees it.
func (s *site) createTenant(name string) (tenancy.Key, api.Broker) {
	s.Helper()
	tenant, err := s.admin.CreateTenant(s.Context(), client.TenantSpec{Name: name})
	s.must(err)
	k := tenancy.Key(tenant.Key)
	acl := k.QualifyACL(api.ACL{Type: api.ResourceTopic, Name: "*", Host: "*", Pattern: api.PatternLiteral,
		Principal: "User:ada", Operation: api.OpAll})
	acl.Permission = api.Allow
	s.must(errors.Join(s.broker().CreateACLs(s.Context(), []api.ACL{acl})...))
	return k, inspect.Of(s.broker()).Access("grpc")(api.Caller{
		Principal: api.Principal{Type: api.UserPrincipal, Name: k.Qualify("ada")}})
}

func (s *site) appendAs(caller api.Broker, topic, value string) {
	s.Helper()
	b := record.NewBuilder(record.BuilderOptions{})
	s.must(b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(value)}))
	batch, err := b.Build()
	s.must(err)
	s.ok(caller.Append(s.Context(), api.AppendRequest{TopicPartition: api.TopicPartition{Topic: topic}, Batch: batch}))
}
