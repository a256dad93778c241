package tables

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tables/snapshots"
)

func TestMaintenance(t *testing.T) {
	const commits = 9 // a merge needs eight files of similar size
	t.Parallel()
	s := start(t, builtinCatalog(t), 1, func(cfg *broker.Config) {
		cfg.Seams.TableOrphanAge, cfg.Seams.TableMaintainEvery = 4*time.Second, 200*time.Millisecond
	})
	s.createRaw("t", settings.PartitionByKey, "none", settings.SnapshotRetentionKey, "1000")
	created := s.mustMetadata("t")
	location := created.Location
	files := s.files(location)
	orphan := format.TagOf(created.UUID).NewURI(location, "data", ".parquet")
	foreign := location + "/data/of-another-program.parquet"
	s.must(files.Create(t.Context(), orphan, []byte("x")))
	s.must(files.Create(t.Context(), foreign, []byte("x")))
	for i := range commits {
		s.produce("t", fmt.Sprint(i))
		s.awaitCount("t", i+1)
	}

	s.c.Eventually("only one snapshot, its merged files and the foreign file are left", func() error {
		m, want := s.mustMetadata("t"), []string{foreign}
		for file, err := range snapshots.DataFiles(t.Context(), files, m) {
			if err != nil {
				return err
			}
			want = append(want, file.URI)
		}
		slices.Sort(want)
		got := slices.DeleteFunc(s.stored(location), func(uri string) bool { return !strings.Contains(uri, "/data/") })
		if len(m.Snapshots) > 1 || len(want) > 3 || !slices.Equal(got, want) {
			return fmt.Errorf("%d snapshots need %v, and the store has %v", len(m.Snapshots), want, got)
		}
		return nil
	})
	s.awaitEqual("t", commits)
	s.produce("t", "after")
	s.awaitEqual("t", commits+1)
}

func TestADropLeavesTheFilesOfAnotherTableAtTheLocation(t *testing.T) {
	t.Parallel()
	s := start(t, externalCatalog(t), 1)
	location := s.createFilled("t").Location
	others := format.TagOf(format.NewUUID()).NewURI(location, "data", ".parquet")
	s.must(s.files(location).Create(t.Context(), others, []byte("x")))
	s.must(s.admin.DropTable(t.Context(), "t", false))
	s.awaitEqual("t", 3) // The new table begins once the removal has ended.
	if got := s.stored(location); !slices.Equal(got, []string{others}) {
		t.Errorf("the location has %q, want only %s", got, others)
	}
}

func TestARetriedDropDeletesItsFilesAfterTheNameIsTaken(t *testing.T) {
	t.Parallel()
	w := externalCatalog(t)
	entry := w.catalog.Table(broker.DefaultIcebergNamespace, "t")
	// Another program takes the name between the drop and its lost answer.
	front := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodDelete {
			w.catalog.ServeHTTP(out, r)
			return
		}
		w.catalog.ServeHTTP(httptest.NewRecorder(), r)
		if _, err := entry.Create(r.Context(), format.Definition{Schema: columns.Base()}); err != nil {
			t.Error(err)
		}
		out.WriteHeader(http.StatusInternalServerError)
	}))
	t.Cleanup(front.Close)
	s := start(t, w, 1, func(cfg *broker.Config) { cfg.Iceberg.Catalog = front.URL })
	location := s.createFilled("t").Location
	s.set("t", settings.ModeKey, "off")
	s.must(s.admin.DropTable(t.Context(), "t", false))
	s.awaitPurged(location)
	if got := s.mustMetadata("t"); got.Location == location {
		t.Errorf("the catalog still has the dropped table at %s", location)
	}
}
