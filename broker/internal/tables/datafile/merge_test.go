package datafile

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

func TestMergeReadsRanges(t *testing.T) {
	files, r := newTestFiles(), rand.New(rand.NewPCG(1, 0))
	cfg := Config{Files: files, Schema: evolve(t, columns.Base(), columns.Raw), MemoryBytes: 16 << 20}
	var values []typed.Value
	for range 3000 {
		values = append(values, typed.Value{Bytes: randomBytes(r, 1000)})
	}
	small, large := writeValues(t, cfg, columns.Raw, values[:10]...), writeValues(t, cfg, columns.Raw, values...)
	inputs, paces := slices.Concat(small, large, small), 0
	cfg.Pace = func(context.Context) error {
		paces++
		return nil
	}
	merged, err := Merge(t.Context(), cfg, inputs)
	check(t, err)
	if !reflect.DeepEqual(files.rows(t, merged), files.rows(t, inputs)) {
		t.Error("the rows differ")
	}
	groups := len(openParquet(t, files.data[large[0].URI]).RowGroups())
	if len(large) != 1 || groups < 2 || files.opens > 2+1+groups || paces < 2+groups {
		t.Errorf("%d files with %d row groups took %d requests and %d paces", len(large), groups, files.opens, paces)
	}
}

func TestMergeAfterDroppedColumnAndWidenedPartition(t *testing.T) {
	files, payload := newTestFiles(), structOf("n", of(typed.Int), "s", listOf(structOf("old", listOf(of(typed.Int)))))
	s := evolve(t, columns.Base(), payload)
	cfg := Config{Files: files, Schema: s, Spec: specOf(t, s, "identity", "n")}
	null := typed.Value{Null: true}
	inputs := writeValues(t, cfg, payload, items(typed.Value{Int: -5}, items(items(items(null, null)), null)))

	fields := evolve(t, s, structOf("n", of(typed.Long), "s", listOf(structOf("new", of(typed.Int))))).Fields()
	element := fields[2].Type.(*iceberg.ListType).Element.(*iceberg.StructType)
	element.FieldList = element.FieldList[1:]
	cfg.Schema = iceberg.NewSchema(1, fields...)
	merged, err := Merge(t.Context(), cfg, inputs)
	check(t, err)
	row := files.rows(t, merged)[0]
	if row["n"] != int64(-5) || !reflect.DeepEqual(row["s"], []any{map[string]any{"new": nil}, nil}) {
		t.Errorf("got %v", row)
	}
	if !bytes.Equal(merged[0].Partition[1000], le64(-5)) {
		t.Errorf("got the partition %v", merged[0].Partition)
	}
}

func TestMergeRefuses(t *testing.T) {
	files, s := newTestFiles(), evolve(t, columns.Base(), of(typed.Long))
	cfg := Config{Files: files, Schema: s, Spec: specOf(t, s, "identity", "value")}
	two := writeValues(t, cfg, of(typed.Long), typed.Value{Int: 1}, typed.Value{Int: 2})
	changed := func(change func(*format.DataFile)) []format.DataFile {
		f := two[0]
		change(&f)
		return []format.DataFile{f}
	}
	files.data["flipped"] = bytes.Clone(files.data[two[0].URI])
	files.data["flipped"][35] ^= 1
	for name, inputs := range map[string][]format.DataFile{
		"two partitions": two,
		"wrong count":    changed(func(f *format.DataFile) { f.Rows++ }),
		"too long":       changed(func(f *format.DataFile) { f.Bytes++ }),
		"too short":      changed(func(f *format.DataFile) { f.Bytes-- }),
		"corrupt page":   changed(func(f *format.DataFile) { f.URI = "flipped" }),
	} {
		if _, err := Merge(t.Context(), cfg, inputs); err == nil {
			t.Errorf("%s: Merge succeeded", name)
		}
	}
	_, err := Merge(t.Context(), cfg, changed(func(f *format.DataFile) { f.URI = "gone" }))
	if !errors.Is(err, objectstore.ErrNotFound) {
		t.Errorf("a missing file: %v", err)
	}
	cancelled := cfg
	cancelled.Pace = func(context.Context) error { return context.Canceled }
	_, err = Merge(t.Context(), cancelled, two[:1])
	if !errors.Is(err, context.Canceled) {
		t.Errorf("a failed pace: %v", err)
	}
	cfg.Schema = evolve(t, columns.Base(), of(typed.Int))
	if _, err := Merge(t.Context(), cfg, two[:1]); err == nil {
		t.Error("Merge narrowed a column")
	}
}

func FuzzMerge(f *testing.F) {
	payload, seeds := structOf("l", listOf(decimalOfSize(20, 0)), "b", of(typed.Bool)), newTestFiles()
	s := evolve(f, columns.Base(), payload)
	written := writeValues(f, Config{Files: seeds, Schema: s}, payload, items(items(text("a"), text("b")), typed.Value{}))
	f.Add(seeds.data[written[0].URI])
	f.Add([]byte("PAR1\xff\xff\xff\x7fPAR1"))
	f.Fuzz(func(t *testing.T, data []byte) {
		files := newTestFiles()
		files.data["input"] = data
		input := format.DataFile{URI: "input", Rows: 1, Bytes: int64(len(data))}
		merged, err := Merge(t.Context(), Config{Files: files, Schema: s}, []format.DataFile{input})
		if err == nil && (len(merged) != 1 || merged[0].Rows != 1) {
			t.Errorf("got %+v", merged)
		}
	})
}
