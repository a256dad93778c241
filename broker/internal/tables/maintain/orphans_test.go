package maintain

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/snapshots/snapshotstest"
)

func TestOnlyOldOwnOrphansAreRemoved(t *testing.T) {
	tb := newTable(t, "")
	for range 3 {
		tb.append(1)
	}
	orphan, foreign := tb.write(1)[0].URI, tb.fs.Location()+"/data/00000-0.parquet"
	must(0, tb.fs.Create(t.Context(), foreign, []byte("x")))
	clear(tb.fs.opened)
	if n := must(RemoveOrphans(t.Context(), tb.cfg, tb.Table, 100*time.Hour)); n != 0 || len(tb.fs.opened) != 0 {
		t.Errorf("without an old file, %d files were deleted and %d read", n, len(tb.fs.opened))
	}
	n := tb.removeOrphans()
	if stored := tb.stored(); n != 1 || stored[orphan] || !stored[foreign] {
		t.Errorf("%d files were deleted, and these remain: %v", n, stored)
	}
	for uri, n := range tb.fs.opened {
		if n != 1 {
			t.Errorf("%s was read %d times", uri, n)
		}
	}
	tb.check()
	must(0, Purge(t.Context(), tb.fs))
	if stored := tb.stored(); len(stored) != 0 {
		t.Errorf("after a purge, these remain: %v", stored)
	}
}

func TestNothingIsRemovedWhileASnapshotIsUnreadable(t *testing.T) {
	tb := newTable(t, "")
	tb.append(1)
	uris := []string{tb.Metadata.Current().ManifestList, tb.manifests()[0].FilePath()}
	tb.append(1)
	tb.now = tb.now.Add(quietAfter)
	tb.compact()
	tb.write(1)
	before := len(tb.stored())
	for _, uri := range uris {
		tb.fs.broken = uri
		_, err := RemoveOrphans(t.Context(), tb.cfg, tb.Table, time.Hour)
		if after := len(tb.stored()); !errors.Is(err, errBroken) || after != before {
			t.Errorf("without %s: %d of %d files remain, and the error is %v", uri, after, before, err)
		}
	}
}

func TestOtherSpellingsKeepAFile(t *testing.T) {
	for _, prefix := range []string{"s3a://", "file:/", "file:///"} {
		tb := newTable(t, "")
		f := tb.append(1)[0]
		_, rest, _ := strings.Cut(f.URI, "://")
		respelled := snapshotstest.ForeignFile(tb.Metadata, iceberg.EntryContentData, prefix+rest, f.Rows, f.Bytes)
		tb.commit(snapshotstest.ForeignSnapshot(t, tb.fs, tb.Metadata, nil, respelled))
		tb.expire(-time.Second)
		// The orphans are the first snapshot's manifest and manifest list.
		if n := tb.removeOrphans(); n != 2 || !tb.stored()[f.URI] {
			t.Errorf("%s: %d files were deleted, and these remain: %v", prefix, n, tb.stored())
		}
	}
}

func TestOtherTablesKeepTheirFiles(t *testing.T) {
	tb := newTable(t, "")
	location, other := tb.fs.Location(), format.TagOf(format.NewUUID())
	live, orphan := tb.append(1)[0].URI, tb.write(1)[0].URI
	others := []string{
		other.NewURI(location, "data", ".parquet"),
		other.NewURI(location, "metadata", ".avro"),
		other.NewURI(location+"/inner", "data", ".parquet"),
		location + "/data/00000-0.parquet",
	}
	for _, uri := range others {
		must(0, tb.fs.Create(t.Context(), uri, []byte("x")))
	}
	if n, stored := tb.removeOrphans(), tb.stored(); n != 1 || stored[orphan] || !stored[live] {
		t.Errorf("%d files were deleted, and these remain: %v", n, stored)
	}
	must(0, PurgeOwn(t.Context(), tb.fs, tb.Metadata.UUID))
	if got := slices.Sorted(maps.Keys(tb.stored())); !slices.Equal(got, slices.Sorted(slices.Values(others))) {
		t.Errorf("after a purge, the store has %v, want %v", got, others)
	}
}

func TestAFileWithoutTheTagIsMergedAndStays(t *testing.T) {
	tb := newTable(t, "")
	files := tb.write(1)
	data := must(format.ReadFile(t.Context(), tb.fs, files[0].URI, files[0].Bytes))
	files[0].URI = format.TagOf(format.NewUUID()).NewURI(tb.fs.Location(), "data", ".parquet")
	must(0, tb.fs.Create(t.Context(), files[0].URI, data))
	tb.add(files)
	tagged := tb.append(1)[0].URI
	tb.now = tb.now.Add(quietAfter)
	tb.compact()
	tb.expire(-time.Second)
	tb.removeOrphans()
	tb.check()
	if stored := tb.stored(); len(tb.dataFiles()) != 1 || !stored[files[0].URI] || stored[tagged] {
		t.Errorf("the table has %+v, and the store has %v", tb.dataFiles(), stored)
	}
}

func TestNothingIsRemovedWithoutGC(t *testing.T) {
	tb := newTable(t, "")
	tb.append(1)
	orphan := tb.write(1)[0].URI
	tb.commit([]format.Update{format.SetProperties(map[string]string{format.GCProperty: "false"})})
	if n := tb.removeOrphans(); n != 0 || !tb.stored()[orphan] {
		t.Errorf("%d files were deleted", n)
	}
}
