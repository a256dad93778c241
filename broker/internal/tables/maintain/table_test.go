package maintain

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"testing"
	"time"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tables/snapshots"
	"github.com/flotilla-log/flotilla/broker/internal/tables/tablestest"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// watchedFiles counts the reads of each file, and fails those of one.
type watchedFiles struct {
	format.Files
	opened map[string]int
	broken string
}

var errBroken = errors.New("the file is unreadable")

func (w *watchedFiles) Open(ctx context.Context, uri string, offset, length int64) (io.ReadCloser, error) {
	w.opened[uri]++
	if uri == w.broken {
		return nil, errBroken
	}
	return w.Files.Open(ctx, uri, offset, length)
}

// table is a table whose row at offset i has the value i%3 in the column n.
type table struct {
	*format.Table
	t       *testing.T
	catalog format.Catalog
	fs      *watchedFiles
	cfg     Config
	// now is the time of snapshots and records. It is never before the time of the store.
	now  time.Time
	row  *typed.Type
	rows int64
	// rowsAt has the number of rows of each snapshot.
	rowsAt map[int64]int64
	// Files never change, so check reads each of them once, and afterwards looks only whether it exists.
	manifestsIn map[string][]iceberg.ManifestFile
	filesIn     map[string][]iceberg.DataFile
	offsetsIn   map[string][]int64
}

func rowType(n typed.Kind, more int) *typed.Type {
	t := &typed.Type{Kind: typed.Struct, Fields: []typed.Field{{Name: "n", Type: &typed.Type{Kind: n}}}}
	for i := range more {
		t.Fields = append(t.Fields, typed.Field{Name: fmt.Sprint("c", i), Type: &typed.Type{Kind: typed.Long}})
	}
	return t
}

func newTable(t *testing.T, partitionBy string) *table {
	w := tablestest.NewWarehouse(t)
	tb := &table{
		t: t, catalog: w.Catalog, now: time.Now().Truncate(24 * time.Hour).Add(48 * time.Hour),
		rowsAt: map[int64]int64{}, offsetsIn: map[string][]int64{},
		manifestsIn: map[string][]iceberg.ManifestFile{}, filesIn: map[string][]iceberg.DataFile{},
	}
	definition := format.Definition{Schema: columns.Base(), Spec: iceberg.NewPartitionSpec()}
	tb.Table = must(w.Catalog.Create(t.Context(), definition))
	tb.fs = &watchedFiles{Files: must(w.Open(tb.Metadata.Location)), opened: map[string]int{}}
	tb.cfg = Config{Files: tb.fs, Now: func() time.Time { return tb.now }, MemoryBytes: 64 << 20, FileBytes: 32 << 20}
	tb.evolve(rowType(typed.Int, 0))
	tb.partitionBy(partitionBy)
	return tb
}

func (tb *table) commit(updates []format.Update) {
	if len(updates) == 0 {
		return
	}
	c := format.Commit{Requirements: format.Unchanged(tb.Metadata), Updates: updates}
	tb.Table = must(tb.catalog.Commit(tb.t.Context(), c))
	if s := tb.Metadata.Current(); s != nil {
		tb.rowsAt[s.ID] = tb.rows
	}
}

func (tb *table) evolve(row *typed.Type) {
	m := tb.Metadata
	schema, last, err := columns.Evolve(m.Schema(), m.LastColumnID, row)
	if must(schema, err) != m.Schema() {
		tb.commit(format.SetSchema(m, schema, last))
	}
	tb.row = row
}

func (tb *table) partitionBy(by string) {
	m := tb.Metadata
	spec, skipped := columns.Spec(m.Schema(), m.Specs, m.LastPartitionID, must(settings.ParsePartitionBy(by)))
	if len(skipped) > 0 {
		tb.t.Fatal(skipped)
	}
	if current := m.Spec(); !current.CompatibleWith(&spec) {
		tb.commit(format.SetSpec(m, spec))
	}
}

// write uploads the next n rows, and commits nothing.
func (tb *table) write(n int) []format.DataFile {
	w := must(datafile.NewWriter(datafile.Config{
		Files: tb.fs, Schema: tb.Metadata.Schema(), Spec: tb.Metadata.Spec(), MemoryBytes: 8 << 20, FileBytes: 4 << 20,
		TableUUID: tb.Metadata.UUID,
	}))
	binding := must(w.Bind(tb.row))
	for offset := tb.rows; offset < tb.rows+int64(n); offset++ {
		value := typed.Value{Items: make([]typed.Value, len(tb.row.Fields))}
		value.Items[0].Int = offset % 3
		r := &record.Record{Offset: record.Offset(offset), Timestamp: tb.now.UnixMilli()}
		if err := w.Write(tb.t.Context(), datafile.Row{Record: r, Binding: binding, Value: value}); err != nil {
			tb.t.Fatal(err)
		}
	}
	return must(w.Close(tb.t.Context()))
}

func (tb *table) add(files []format.DataFile) {
	for _, f := range files {
		tb.rows += f.Rows
	}
	tb.commit(format.AddSnapshot(must(snapshots.Append(tb.t.Context(), tb.fs, tb.Metadata, files, tb.now))))
}

func (tb *table) append(n int) []format.DataFile {
	files := tb.write(n)
	tb.add(files)
	return files
}

// compact reports whether there was something to merge.
func (tb *table) compact() bool {
	tb.t.Helper()
	s, err := Compact(tb.t.Context(), tb.cfg, tb.Metadata)
	if err != nil {
		tb.t.Fatal(err)
	}
	if s != nil {
		tb.commit(format.AddSnapshot(*s))
	}
	return s != nil
}

func (tb *table) expire(retention time.Duration) { tb.commit(Expire(tb.Metadata, retention, tb.now)) }

func (tb *table) removeOrphans() int {
	return must(RemoveOrphans(tb.t.Context(), tb.cfg, tb.Table, time.Hour))
}

func (tb *table) manifests() []iceberg.ManifestFile { return tb.manifestsOf(tb.Metadata.Current()) }

func (tb *table) manifestsOf(s *format.Snapshot) []iceberg.ManifestFile {
	if tb.manifestsIn[s.ManifestList] == nil {
		tb.manifestsIn[s.ManifestList] = must(snapshots.Manifests(tb.t.Context(), tb.fs, s))
	}
	return tb.manifestsIn[s.ManifestList]
}

func (tb *table) liveFiles(manifest iceberg.ManifestFile) []iceberg.DataFile {
	uri := manifest.FilePath()
	if _, ok := tb.filesIn[uri]; !ok {
		var files []iceberg.DataFile
		collect := func(f iceberg.DataFile) { files = append(files, f) }
		must(0, snapshots.EachLiveFile(tb.t.Context(), tb.fs, manifest, collect))
		tb.filesIn[uri] = files
	}
	return tb.filesIn[uri]
}

func (tb *table) dataFiles() (files []format.DataFile) {
	for f, err := range snapshots.DataFiles(tb.t.Context(), tb.fs, tb.Metadata) {
		files = append(files, must(f, err))
	}
	return files
}

func (tb *table) stored() map[string]bool {
	uris := map[string]bool{}
	for f, err := range tb.fs.List(tb.t.Context()) {
		uris[must(f, err).URI] = true
	}
	return uris
}

func (tb *table) offsets(uri string) []int64 {
	if tb.offsetsIn[uri] == nil {
		body := must(tb.fs.Open(tb.t.Context(), uri, 0, -1))
		defer body.Close()
		for _, row := range must(tablestest.ReadRows(must(io.ReadAll(body)))) {
			offset := row["flotilla"].(map[string]any)["offset"].(int64)
			if fmt.Sprint(row["n"]) != fmt.Sprint(offset%3) {
				tb.t.Fatalf("%s has the row %v", uri, row)
			}
			tb.offsetsIn[uri] = append(tb.offsetsIn[uri], offset)
		}
	}
	return tb.offsetsIn[uri]
}

// check fails unless each snapshot has each of its rows exactly once. It returns the files that the table needs.
func (tb *table) check() map[string]bool {
	tb.t.Helper()
	needed := map[string]bool{tb.MetadataLocation: true}
	for _, e := range tb.Metadata.MetadataLog {
		needed[e.File] = true
	}
	for _, s := range tb.Metadata.Snapshots {
		needed[s.ManifestList] = true
		seen, size := map[int64]bool{}, int64(0)
		for _, manifest := range tb.manifestsOf(&s) {
			needed[manifest.FilePath()] = true
			for _, f := range tb.liveFiles(manifest) {
				size += f.FileSizeBytes()
				if f.ContentType() != iceberg.EntryContentData {
					continue
				}
				needed[f.FilePath()] = true
				for _, offset := range tb.offsets(f.FilePath()) {
					if seen[offset] || offset >= tb.rowsAt[s.ID] {
						tb.t.Fatalf("snapshot %d has offset %d twice or too early", s.SequenceNumber, offset)
					}
					seen[offset] = true
				}
			}
		}
		if int64(len(seen)) != tb.rowsAt[s.ID] {
			tb.t.Fatalf("snapshot %d has %d rows, want %d", s.SequenceNumber, len(seen), tb.rowsAt[s.ID])
		}
		records, bytes := s.Summary["total-records"], s.Summary["total-files-size"]
		right := records == fmt.Sprint(len(seen)) && bytes == fmt.Sprint(size)
		if format.IsOwn(s.ManifestList) && !right {
			tb.t.Fatalf("a snapshot of %d rows and %d bytes has the summary %v", len(seen), size, s.Summary)
		}
	}
	missing, stored := maps.Clone(needed), tb.stored()
	maps.DeleteFunc(missing, func(uri string, _ bool) bool { return stored[uri] })
	if len(missing) > 0 {
		tb.t.Fatalf("the store lacks %v", missing)
	}
	return needed
}
