package snapshots

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/iceberg-go"
	"github.com/google/uuid"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/snapshots/snapshotstest"
	"github.com/flotilla-log/flotilla/broker/internal/tables/tablestest"
)

type table struct {
	t       testing.TB
	catalog format.Catalog
	fs      format.Files
	m       *format.Metadata
}

func schemaOf(types ...iceberg.Type) *iceberg.Schema {
	var fields []iceberg.NestedField
	for i, t := range types {
		fields = append(fields, iceberg.NestedField{ID: i + 1, Name: fmt.Sprint("c", i+1), Type: t})
	}
	return iceberg.NewSchema(0, fields...)
}

// specOf applies one transform to each column. The names of its fields are not valid in Avro.
func specOf(transforms ...iceberg.Transform) iceberg.PartitionSpec {
	var fields []iceberg.PartitionField
	for i, transform := range transforms {
		fields = append(fields, iceberg.PartitionField{
			SourceIDs: []int{i + 1}, FieldID: 1000 + i, Name: fmt.Sprint(i, ".part"), Transform: transform,
		})
	}
	return iceberg.NewPartitionSpec(fields...)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newTable(t testing.TB, schema *iceberg.Schema, spec iceberg.PartitionSpec) *table {
	w := tablestest.NewWarehouse(t)
	m := must(w.Catalog.Create(t.Context(), format.Definition{Schema: schema, Spec: spec})).Metadata
	return &table{t: t, catalog: w.Catalog, fs: must(w.Open(m.Location)), m: m}
}

func newIntTable(t testing.TB) *table {
	return newTable(t, schemaOf(iceberg.PrimitiveTypes.Int32), specOf(iceberg.IdentityTransform{}))
}

func (tb *table) commit(updates []format.Update) {
	c := format.Commit{Requirements: format.Unchanged(tb.m), Updates: updates}
	tb.m = must(tb.catalog.Commit(tb.t.Context(), c)).Metadata
}

func (tb *table) file(partition map[int][]byte) format.DataFile {
	return format.DataFile{
		URI:  format.TagOf(tb.m.UUID).NewURI(tb.m.Location, "data", ".parquet"),
		Rows: 10, Bytes: 100, SpecID: tb.m.DefaultSpecID,
		Partition: partition,
	}
}

func (tb *table) append(files ...format.DataFile) {
	tb.t.Helper()
	s, err := Append(tb.t.Context(), tb.fs, tb.m, files, time.Now())
	if err != nil {
		tb.t.Fatal(err)
	}
	tb.commit(format.AddSnapshot(s))
}

func (tb *table) manifests() []iceberg.ManifestFile {
	return must(Manifests(tb.t.Context(), tb.fs, tb.m.Current()))
}

func (tb *table) wantFiles(want ...format.DataFile) {
	tb.t.Helper()
	var got []format.DataFile
	for f, err := range DataFiles(tb.t.Context(), tb.fs, tb.m) {
		got = append(got, must(f, err))
	}
	byURI := func(a, b format.DataFile) int { return strings.Compare(a.URI, b.URI) }
	slices.SortFunc(got, byURI)
	want = slices.SortedFunc(slices.Values(want), byURI)
	if !reflect.DeepEqual(got, want) {
		tb.t.Errorf("the table has\n%v, want\n%v", got, want)
	}
}

func (tb *table) wantSummary(want map[string]string) {
	tb.t.Helper()
	for key, value := range want {
		if got := tb.m.Current().Summary[key]; got != value {
			tb.t.Errorf("%s is %q, want %q", key, got, value)
		}
	}
}

func serialize[T iceberg.LiteralType](v T) []byte {
	return append([]byte{}, must(iceberg.NewLiteral(v).MarshalBinary())...)
}

func keepAll(format.DataFile) bool { return false }

func TestPartitionValues(t *testing.T) {
	p, identity := iceberg.PrimitiveTypes, iceberg.IdentityTransform{}
	low, high := serialize(int32(-3)), serialize(int32(20_000))
	early, late := serialize(int64(-1)), serialize(int64(1_700_000_000_000_001))
	id := uuid.UUID{0xF0, 1}
	cases := []struct {
		source    iceberg.Type
		transform iceberg.Transform
		low, high []byte
	}{
		{p.Bool, identity, []byte{0}, []byte{1}},
		{p.Int32, identity, low, high},
		{p.Int64, identity, serialize(int64(math.MinInt64)), late},
		{p.Float32, identity, serialize(float32(-1.5)), serialize(float32(2))},
		{p.Float64, identity, serialize(-1.5), serialize(math.Inf(1))},
		{p.String, identity, []byte{}, []byte("é")},
		{p.Binary, identity, []byte{}, []byte{0xFF}},
		{iceberg.FixedTypeOf(2), identity, []byte{0, 1}, []byte{0xFF, 0}},
		{p.UUID, identity, make([]byte, 16), id[:]},
		{iceberg.DecimalTypeOf(20, 2), identity, []byte{0x85}, []byte{1, 0}},
		{p.Date, identity, serialize(int32(math.MinInt32)), serialize(int32(math.MaxInt32))},
		{p.Time, identity, serialize(int64(0)), serialize(int64(86_399_999_999))},
		{p.Timestamp, identity, early, late},
		{p.TimestampTz, identity, serialize(int64(math.MinInt64)), serialize(int64(math.MaxInt64))},
		{p.TimestampTz, iceberg.YearTransform{}, low, high},
		{p.TimestampTz, iceberg.MonthTransform{}, low, high},
		{p.TimestampTz, iceberg.DayTransform{}, low, high},
		{p.TimestampTz, iceberg.HourTransform{}, low, high},
		{p.String, iceberg.BucketTransform{NumBuckets: 8}, serialize(int32(0)), serialize(int32(7))},
		{p.String, iceberg.TruncateTransform{Width: 2}, []byte("a"), []byte("ab")},
	}
	var types []iceberg.Type
	var transforms []iceberg.Transform
	lows, highs := map[int][]byte{}, map[int][]byte{}
	for i, c := range cases {
		types, transforms = append(types, c.source), append(transforms, c.transform)
		lows[1000+i], highs[1000+i] = c.low, c.high
	}
	tb := newTable(t, schemaOf(types...), specOf(transforms...))
	files := []format.DataFile{tb.file(highs), tb.file(nil), tb.file(lows)}
	check := func() {
		t.Helper()
		tb.wantFiles(files...)
		for i, s := range tb.manifests()[0].Partitions() {
			c := cases[i]
			bounded := s.LowerBound != nil && s.UpperBound != nil
			right := bounded && bytes.Equal(*s.LowerBound, c.low) && bytes.Equal(*s.UpperBound, c.high)
			if !right || !s.ContainsNull {
				t.Errorf("the summary of %s(%s) is %+v", c.transform, c.source, s)
			}
		}
	}
	tb.append(files...)
	check()
	tb.append()
	check()
	c := must(NewChild(t.Context(), tb.fs, tb.m))
	if err := c.Rewrite(t.Context(), c.Inherited()[0], keepAll); err != nil {
		t.Fatal(err)
	}
	tb.commit(format.AddSnapshot(must(c.Finish(t.Context(), "replace", time.Now()))))
	check()
}

func TestNaNPartitionValues(t *testing.T) {
	p, identity := iceberg.PrimitiveTypes, iceberg.IdentityTransform{}
	tb := newTable(t, schemaOf(p.Float32, p.Float64), specOf(identity, identity))
	f := tb.file(map[int][]byte{1000: serialize(math.Float32frombits(0x7fc00000)), 1001: serialize(math.NaN())})
	tb.append(f)
	tb.wantFiles(f)
	for _, s := range tb.manifests()[0].Partitions() {
		if s.ContainsNaN == nil || !*s.ContainsNaN || s.LowerBound != nil {
			t.Errorf("the summary is %+v", s)
		}
	}
}

func TestTwoDecimalPartitionFieldsAreRefused(t *testing.T) {
	decimal, identity := iceberg.DecimalTypeOf(9, 1), iceberg.IdentityTransform{}
	tb := newTable(t, schemaOf(decimal, decimal), specOf(identity, identity))
	_, err := Append(t.Context(), tb.fs, tb.m, []format.DataFile{tb.file(nil)}, time.Now())
	if err == nil || !strings.Contains(err.Error(), "more than one decimal") {
		t.Errorf("got %v", err)
	}
}

func TestFilesOfOlderSchemasAndSpecs(t *testing.T) {
	p := iceberg.PrimitiveTypes
	tb := newTable(t, schemaOf(p.Int32, p.Float32), specOf(iceberg.IdentityTransform{}))
	old := func() format.DataFile {
		f := tb.file(map[int][]byte{1000: serialize(int32(-7))})
		f.LowerBounds = map[int][]byte{1: serialize(int32(-7)), 2: serialize(float32(0.5))}
		f.UpperBounds = f.LowerBounds
		f.ValueCounts, f.NullCounts, f.NaNCounts = map[int]int64{1: 10}, map[int]int64{1: 0}, map[int]int64{2: 1}
		return f
	}
	widened := func(f format.DataFile) format.DataFile {
		f.Partition = map[int][]byte{1000: serialize(int64(-7))}
		f.LowerBounds = map[int][]byte{1: serialize(int64(-7)), 2: serialize(0.5)}
		f.UpperBounds = f.LowerBounds
		return f
	}
	committed, pending := old(), old()
	tb.append(committed)
	tb.commit(format.SetSchema(tb.m, schemaOf(p.Int64, p.Float64), 2))
	tb.commit(format.SetSpec(tb.m, specOf()))
	unpartitioned := tb.file(nil)
	tb.append(pending, unpartitioned)
	tb.wantFiles(widened(committed), widened(pending), unpartitioned)
	tb.wantSummary(map[string]string{
		"operation": "append", "added-data-files": "2", "added-records": "20", "added-files-size": "200",
		totalDataFiles: "3", totalRecords: "30", totalFilesSize: "300", totalDeleteFiles: "0",
	})
}

func TestAppendWithoutFiles(t *testing.T) {
	tb := newIntTable(t)
	tb.append()
	first := *tb.m.Current()
	tb.wantFiles()
	tb.wantSummary(map[string]string{totalDataFiles: "0", totalFilesSize: "0", "added-records": ""})
	s := must(Append(t.Context(), tb.fs, tb.m, nil, time.Unix(1, 0)))
	if s.ID <= 0 || *s.ParentID != first.ID || s.SequenceNumber != 2 || s.TimestampMs != first.TimestampMs {
		t.Errorf("the child of %+v is %+v", first, s)
	}
}

func TestAppendRefusesBadFiles(t *testing.T) {
	tb := newIntTable(t)
	for want, change := range map[string]func(*format.DataFile){
		"no partition spec 9":  func(f *format.DataFile) { f.SpecID = 9 },
		"has no field 7":       func(f *format.DataFile) { f.Partition = map[int][]byte{7: {1}} },
		"partition field 1000": func(f *format.DataFile) { f.Partition = map[int][]byte{1000: {1}} },
		"non-negative":         func(f *format.DataFile) { f.Rows = -1 },
	} {
		f := tb.file(nil)
		change(&f)
		_, err := Append(t.Context(), tb.fs, tb.m, []format.DataFile{f}, time.Now())
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestRewriteKeepsTheHistoryOfEntries(t *testing.T) {
	tb := newIntTable(t)
	kept, removed, added := tb.file(nil), tb.file(nil), tb.file(nil)
	tb.append(kept)
	first := tb.m.Current().ID
	tb.append(removed)
	c := must(NewChild(t.Context(), tb.fs, tb.m))
	for _, manifest := range c.Inherited() {
		err := c.Rewrite(t.Context(), manifest, func(f format.DataFile) bool { return f.URI == removed.URI })
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Add(t.Context(), added); err != nil {
		t.Fatal(err)
	}
	s := must(c.Finish(t.Context(), "replace", time.Now()))
	tb.commit(format.AddSnapshot(s))
	one, two, three := int64(1), int64(2), int64(3)
	want := []Entry{
		{kept, iceberg.EntryStatusEXISTING, first, 1, &one, iceberg.EntryContentData, nil},
		{added, iceberg.EntryStatusADDED, s.ID, 3, &three, iceberg.EntryContentData, nil},
		{removed, iceberg.EntryStatusDELETED, s.ID, 2, &two, iceberg.EntryContentData, nil},
	}
	var got []Entry
	for _, manifest := range tb.manifests() {
		for e, err := range Entries(t.Context(), tb.fs, tb.m, manifest) {
			got = append(got, must(e, err))
		}
	}
	if !reflect.DeepEqual(got, want) || tb.manifests()[0].MinSequenceNum() != 1 {
		t.Errorf("the entries are\n%v, want\n%v", got, want)
	}
	tb.wantSummary(map[string]string{totalFilesSize: "200", totalRecords: "20", "deleted-data-files": "1"})
	tb.append()
	tb.wantFiles(kept, added)
	if n := len(tb.manifests()); n != 2 {
		t.Errorf("%d manifests remain, want the 2 with live files", n)
	}
}

func TestAppendAfterAnotherProgram(t *testing.T) {
	tb := newIntTable(t)
	first, second := tb.file(nil), tb.file(nil)
	tb.append(first)
	deletes := snapshotstest.ForeignFile(tb.m, iceberg.EntryContentPosDeletes, tb.m.Location+"/data/d", 3, 50)
	tb.commit(snapshotstest.ForeignSnapshot(t, tb.fs, tb.m, tb.manifests(), deletes))
	foreign := tb.manifests()
	tb.append(second)
	tb.wantFiles(first, second)
	if got := tb.manifests()[1:]; !reflect.DeepEqual(got, foreign) {
		t.Errorf("the inherited manifests are %v, want %v", got, foreign)
	}
	tb.wantSummary(map[string]string{
		totalRecords: "20", totalDataFiles: "2", totalFilesSize: "250", totalDeleteFiles: "1",
		totalPositionDeletes: "3", totalEqualityDeletes: "0",
	})
	c := must(NewChild(t.Context(), tb.fs, tb.m))
	if err := c.Rewrite(t.Context(), foreign[0], keepAll); err != nil {
		t.Fatal(err)
	}
	tb.commit(format.AddSnapshot(must(c.Finish(t.Context(), "replace", time.Now()))))
	tb.wantFiles(first, second)
	tb.wantSummary(map[string]string{totalDeleteFiles: "1", totalPositionDeletes: "3"})
	for e, err := range Entries(t.Context(), tb.fs, tb.m, tb.manifests()[0]) {
		if err != nil || e.Content != iceberg.EntryContentPosDeletes || e.SequenceNumber != 2 {
			t.Fatalf("the rewritten entry is %+v: %v", e, err)
		}
		if got := e.foreign.SplitOffsets(); !reflect.DeepEqual(got, deletes.SplitOffsets()) {
			t.Errorf("the rewritten entry has the split offsets %v", got)
		}
	}
}

func TestLargeAppendIsSplit(t *testing.T) {
	tb := newIntTable(t)
	files := make([]format.DataFile, ManifestEntries+1)
	for i := range files {
		files[i] = tb.file(nil)
	}
	tb.append(files...)
	if list := tb.manifests(); len(list) != 2 || LiveFiles(list[0]) != ManifestEntries || LiveFiles(list[1]) != 1 {
		t.Errorf("the manifests are %v", list)
	}
}

// replacing returns other content for one file.
type replacing struct {
	format.Files
	uri  string
	data []byte
}

func (r replacing) Open(ctx context.Context, uri string, offset, length int64) (io.ReadCloser, error) {
	if uri == r.uri {
		return io.NopCloser(bytes.NewReader(r.data)), nil
	}
	return r.Files.Open(ctx, uri, offset, length)
}

func (tb *table) read(uri string) []byte {
	body := must(tb.fs.Open(tb.t.Context(), uri, 0, -1))
	defer body.Close()
	return must(io.ReadAll(body))
}

// countWith counts the table's files while one of its manifests or lists has other content.
func (tb *table) countWith(uri string, data []byte) (n int, _ error) {
	for _, err := range DataFiles(context.Background(), replacing{tb.fs, uri, data}, tb.m) {
		if err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

func TestTruncatedFilesAreErrors(t *testing.T) {
	tb := newIntTable(t)
	tb.append(tb.file(nil), tb.file(nil))
	list, manifest := tb.m.Current().ManifestList, tb.manifests()[0].FilePath()
	for _, uri := range []string{list, manifest} {
		data := tb.read(uri)
		// The header ends with the same marker as each block.
		header := bytes.Index(data, data[len(data)-16:]) + 16
		for _, size := range []int{0, header - 1, header, header + 1, len(data) - 1} {
			if n, err := tb.countWith(uri, data[:size]); err == nil {
				t.Errorf("%d of the %d bytes of %s gave %d files and no error", size, len(data), uri, n)
			}
		}
	}
	if _, err := tb.countWith(manifest, tb.read(list)); err == nil {
		t.Error("a manifest list was read as a manifest")
	}
}

func FuzzManifests(f *testing.F) {
	tb := newIntTable(f)
	tb.append(tb.file(map[int][]byte{1000: serialize(int32(1))}))
	list, manifest := tb.m.Current().ManifestList, tb.manifests()[0].FilePath()
	for _, uri := range []string{list, manifest} {
		f.Add(tb.read(uri))
		f.Add(rewritten(tb.read(uri), 5, func(map[string]any) {})) // uncompressed, so that mutations reach the entries
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		_, _ = tb.countWith(list, data)
		if n, err := tb.countWith(manifest, data); err == nil && n == 0 {
			t.Error("a file is lost without an error")
		}
	})
}
