package maintain

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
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
	if n, stored := tb.removeOrphans(), tb.stored(); n != 1 || stored[orphan] || !stored[foreign] {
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
	synctest.Test(t, func(t *testing.T) {
		tb := newTable(t, "")
		create := func(uri string) string {
			must(0, tb.fs.Create(t.Context(), uri, []byte("x")))
			return uri
		}
		location := tb.fs.Location()
		earlier := create(format.NewURI(location, "data", ".parquet"))
		tb.cfg.FilesAfterMs = must(NewestFileMs(t.Context(), tb.fs))
		<-time.After(time.Millisecond)
		nested := create(format.NewURI(location+"/inner", "data", ".parquet"))
		foreign := create(location + "/data/00000-0.parquet")
		live, orphan := tb.append(1)[0].URI, tb.write(1)[0].URI
		check := func(liveStays bool) {
			t.Helper()
			stored := tb.stored()
			othersStay := stored[earlier] && stored[nested] && stored[foreign]
			if !othersStay || stored[orphan] || stored[live] != liveStays {
				t.Errorf("these remain: %v", stored)
			}
		}
		tb.removeOrphans()
		check(true)
		must(0, PurgeOwn(t.Context(), tb.fs, tb.cfg.FilesAfterMs))
		check(false)
	})
}
