package maintain

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/snapshots"
	"github.com/flotilla-log/flotilla/broker/internal/tables/snapshots/snapshotstest"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

func TestQuietPartitionsEndAsOneFile(t *testing.T) {
	tb := newTable(t, "n")
	if tb.compact() {
		t.Fatal("a table without snapshots was merged")
	}
	tb.append(30)
	tb.evolve(rowType(typed.Long, 1))
	tb.append(3)
	if tb.compact() {
		t.Fatal("two files of an active partition were merged")
	}
	tb.now = tb.now.Add(quietAfter)
	tb.compact()
	tb.check()
	if files, s := tb.dataFiles(), tb.Metadata.Current(); len(files) != 3 || s.Summary["operation"] != "replace" {
		t.Errorf("%d files remain, and the summary is %v", len(files), s.Summary)
	}
	tb.now = tb.now.Add(quietAfter)
	if tb.compact() {
		t.Error("merged files were merged again")
	}
}

func TestFilesAndManifestsStayFew(t *testing.T) {
	tb := newTable(t, "day(flotilla.timestamp)")
	for i := range 60 {
		tb.append(2)
		if i%4 == 3 {
			tb.compact()
			tb.expire(quietAfter)
		}
		files := must(strconv.Atoi(tb.Metadata.Current().Summary["total-data-files"]))
		if manifests := len(tb.manifests()); files > 20 || manifests > 20 {
			t.Fatalf("after %d commits the table has %d files and %d manifests", i+1, files, manifests)
		}
		tb.now = tb.now.Add(50 * time.Minute)
	}
	tb.now = tb.now.Add(quietAfter)
	tb.compact()
	tb.check()
	if n := len(tb.dataFiles()); n != 3 {
		t.Errorf("3 days have %d files", n)
	}
}

// Most of a tiny file is its footer, which the simulated sizes reflect.
func TestWriteAmplification(t *testing.T) {
	const target, footer, year = 32 << 20, 4 << 10, 365 * 24 * 60
	for _, c := range []struct {
		name                string
		commits, mergeEvery int
		rows, bytesPerRow   int64
		quiet               bool
		filesMax, rewrites  int64
	}{
		{"one row a minute for a year", year, 10, 1, 50, false, 50, 7},
		{"100 KB a minute for a day", 1440, 10, 1000, 100, false, 30, 4},
		{"10 MB a minute", 1440, 10, 10_000, 1000, false, 500, 2},
		{"a late file whenever the partition is quiet", 2000, 1, 1000, 100, true, 15, 12},
	} {
		var files []candidate
		var rewritten, large, most int64
		for i := range c.commits {
			files = append(files, candidate{
				rows: c.rows, bytes: footer + c.rows*c.bytesPerRow, sequenceNumber: int64(2 * i), recent: !c.quiet,
			})
			if i%c.mergeEvery != 0 {
				continue
			}
			for _, b := range chooseBatches(map[partition][]candidate{{}: slices.Clone(files)}, target) {
				merged := candidate{sequenceNumber: int64(2*i + 1), recent: !c.quiet}
				for _, f := range b.files {
					at := slices.Index(files, f)
					files = slices.Delete(files, at, at+1)
					merged.rows += f.rows
				}
				merged.bytes = footer + merged.rows*c.bytesPerRow
				rewritten += merged.rows
				if merged.bytes >= target/2 {
					large++
				} else {
					files = append(files, merged)
				}
			}
			most = max(most, large+int64(len(files)))
		}
		rewrites := float64(rewritten) / float64(c.rows*int64(c.commits))
		t.Logf("%s: at most %d files, and %.1f rewrites of each row", c.name, most, rewrites)
		if most > c.filesMax || rewrites > float64(c.rewrites) {
			t.Errorf("%s: want at most %d files and %d rewrites", c.name, c.filesMax, c.rewrites)
		}
	}
}

func TestOneCallMergesBoundedInput(t *testing.T) {
	tb := newTable(t, "")
	var files []format.DataFile
	for range mergeFilesMax + 20 {
		files = append(files, tb.write(1)...)
		tb.rows++
	}
	tb.rows = 0
	tb.add(files)
	tb.compact()
	if got := tb.Metadata.Current().Summary["deleted-data-files"]; got != fmt.Sprint(mergeFilesMax) {
		t.Errorf("%s files were merged", got)
	}
	tb.check()
	large := batch{files: slices.Repeat([]candidate{{bytes: 10 << 20}}, 30)}
	if b, ok := large.within(mergeFilesMax, mergeBytesMax); !ok || b.bytes() != 250<<20 {
		t.Errorf("a batch of %d bytes is merged: %v", b.bytes(), ok)
	}
}

func fakeManifest(number int, entries int32) iceberg.ManifestFile {
	return iceberg.NewManifestFile(2, fmt.Sprint(number), 4096+100*int64(entries), 0, 1).
		SequenceNum(int64(number), int64(number)).ExistingFiles(entries).Build()
}

func TestHugeTablesAreReadInParts(t *testing.T) {
	list := []iceberg.ManifestFile{fakeManifest(1000, 1)}
	for i := range 50 {
		list = append(list, fakeManifest(i, snapshots.ManifestEntries))
	}
	random, covered := rand.New(rand.NewPCG(1, 0)), map[string]bool{}
	for range 300 {
		read := manifestsToRead(list, random)
		if len(read) > 4 || read[0] != list[0] {
			t.Fatalf("one call reads %d manifests, beginning with %s", len(read), read[0].FilePath())
		}
		for _, manifest := range read {
			covered[manifest.FilePath()] = true
		}
	}
	if len(covered) != len(list) {
		t.Errorf("%d of %d manifests were ever read", len(covered), len(list))
	}
	if merged := manifestsToMerge(list); len(merged) > 0 {
		t.Errorf("%d full manifests are merged", len(merged))
	}
}

func TestManifestsAreMergedInTiers(t *testing.T) {
	const commits, filesEach = 20_000, 10
	var list []iceberg.ManifestFile
	rewritten, most := 0, 0
	for i := range commits {
		list = append(list, fakeManifest(len(list)+100*i, filesEach))
		if i%10 != 0 {
			continue
		}
		entries := 0
		for _, manifest := range manifestsToMerge(list) {
			entries += int(snapshots.LiveFiles(manifest))
			list = slices.DeleteFunc(list, func(other iceberg.ManifestFile) bool { return other == manifest })
		}
		rewritten += entries
		for ; entries > 0; entries -= snapshots.ManifestEntries {
			list = append(list, fakeManifest(len(list)+100*i, int32(min(entries, snapshots.ManifestEntries))))
		}
		most = max(most, len(list))
	}
	if most > 50 || rewritten > 5*commits*filesEach {
		t.Errorf("there were %d manifests, and %d entries were rewritten", most, rewritten)
	}
}

func TestDeleteFilesPreventMergesOfData(t *testing.T) {
	tb := newTable(t, "")
	for range tierWidth {
		tb.append(1)
	}
	deletes := snapshotstest.ForeignFile(tb.Metadata, iceberg.EntryContentEqDeletes, tb.fs.Location()+"/data/d", 1, 9)
	tb.commit(snapshotstest.ForeignSnapshot(t, tb.fs, tb.Metadata, tb.manifests(), deletes))
	foreign := tb.manifests()[0]
	tb.now = tb.now.Add(quietAfter)
	tb.compact()
	tb.check()
	list := tb.manifests()
	if len(list) != 2 || !reflect.DeepEqual(list[1], foreign) {
		t.Fatalf("the manifests are %v", list)
	}
	// An equality delete applies to the files with a lower sequence number.
	var numbers []int64
	for e, err := range snapshots.Entries(t.Context(), tb.fs, tb.Metadata, list[0]) {
		numbers = append(numbers, must(e, err).SequenceNumber)
	}
	if !slices.Equal(numbers, []int64{1, 2, 3, 4, 5, 6, 7, 8}) {
		t.Errorf("the files have the sequence numbers %v", numbers)
	}
}

func TestFilesInForeignManifestsAreKept(t *testing.T) {
	tb := newTable(t, "")
	var moved []iceberg.DataFile
	for range tierWidth {
		f := tb.append(1)[0]
		moved = append(moved, snapshotstest.ForeignFile(tb.Metadata, iceberg.EntryContentData, f.URI, f.Rows, f.Bytes))
	}
	tb.commit(snapshotstest.ForeignSnapshot(t, tb.fs, tb.Metadata, nil, moved...))
	foreign := tb.manifests()
	tb.append(1)
	tb.append(1)
	tb.now = tb.now.Add(quietAfter)
	tb.compact()
	tb.expire(0)
	tb.removeOrphans()
	tb.check()
	list := tb.manifests()
	if !reflect.DeepEqual(list[len(list)-len(foreign):], foreign) || len(tb.dataFiles()) != len(moved)+1 {
		t.Errorf("the table has %d files in the manifests %v", len(tb.dataFiles()), list)
	}
}

func TestUnreadableFilesAreNotMerged(t *testing.T) {
	tb := newTable(t, "n")
	files := tb.append(3)
	tb.append(3)
	tb.now = tb.now.Add(quietAfter)
	for _, uri := range []string{tb.Metadata.Current().ManifestList, tb.manifests()[1].FilePath()} {
		tb.fs.broken = uri
		if s, err := Compact(t.Context(), tb.cfg, tb.Metadata); s != nil || !errors.Is(err, errBroken) {
			t.Errorf("without %s: got %v, %v", uri, s, err)
		}
	}
	var warning error
	tb.fs.broken, tb.cfg.Warn = files[0].URI, func(err error) { warning = err }
	tb.compact()
	if n := len(tb.dataFiles()); n != 4 || !errors.Is(warning, errBroken) {
		t.Errorf("%d files remain, and the warning is %v", n, warning)
	}
	if s, err := Compact(t.Context(), tb.cfg, tb.Metadata); s != nil || !errors.Is(err, errBroken) {
		t.Errorf("with nothing else to merge: got %v, %v", s, err)
	}
	tb.fs.broken = ""
	tb.check()
}

// expiring is a context that is about to reach its deadline, and never does.
type expiring struct{ context.Context }

func (expiring) Deadline() (time.Time, bool) { return time.Now(), true }

func TestCompactKeepsItsWorkWhenTimeIsShort(t *testing.T) {
	tb := newTable(t, "n")
	tb.append(3)
	tb.append(3)
	tb.now = tb.now.Add(quietAfter)
	s := must(Compact(expiring{t.Context()}, tb.cfg, tb.Metadata))
	if got := s.Summary["deleted-data-files"]; got != "2" {
		t.Errorf("%s files were merged, want those of one partition", got)
	}
}

func TestCompactStopsWhenCancelled(t *testing.T) {
	tb := newTable(t, "")
	tb.append(1)
	tb.append(1)
	tb.now = tb.now.Add(quietAfter)
	ctx, cancel := context.WithCancel(t.Context())
	tb.cfg.Pace = func(ctx context.Context) error {
		cancel()
		return ctx.Err()
	}
	if s, err := Compact(ctx, tb.cfg, tb.Metadata); s != nil || !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, %v", s, err)
	}
}
