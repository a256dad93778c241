package upsert

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/broker/internal/tables/edit"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/snapshots"
	"github.com/flotilla-log/flotilla/broker/internal/tables/tablestest"
)

func TestAPassStaysWithinItsCharge(t *testing.T) {
	const share = 2 << 20
	aliases := Aliases{{[]byte("x/"), []byte("y/"), []byte("z/")}}
	for name, shape := range map[string]struct{ keys, keyBytes int }{
		"a full table": {int(keysWithin(share / 2)), 0},
		"kept keys":    {wantedMax / 3, wantedBytesMax/wantedMax - 8},
		"large keys":   {2, share},
	} {
		t.Run(name, func(t *testing.T) {
			tb := newTable(t)
			files := tb.write(shape.keys, func(offset int64) string {
				return fmt.Sprint("x/", offset, strings.Repeat("k", shape.keyBytes))
			})
			ids := must(datafile.FindRecordColumns(tb.m.Schema()))
			s := NewSearch(Changes{Files: files, Aliases: aliases}, ids, share)
			pooltest.CheckCharge(t, func() (any, int64) {
				var p pass
				must(0, p.load(t.Context(), datafile.Config{Files: tb}, s, 0))
				return &p, int64(max(share/2, shape.keyBytes)) // With aliases, a pass has a copy of one key.
			})
		})
	}
}

func TestASearchStaysWithinItsCharge(t *testing.T) {
	for name, shape := range map[string]struct{ files, rows, step int64 }{
		"many files":   {10_000, 0, 1},
		"dense marks":  {8, 1 << 20, 7},
		"sparse marks": {8, 1 << 20, 9},
	} {
		t.Run(name, func(t *testing.T) {
			pooltest.CheckCharge(t, func() (any, int64) {
				s := NewSearch(Changes{}, datafile.RecordColumns{}, 0)
				for i := range shape.files {
					rows := datafile.NewRowSet(shape.rows)
					for row := int64(0); row < shape.rows; row += shape.step {
						rows.Add(row)
					}
					s.files[fmt.Sprint(i)] = searched{superseded: rows.Pack()}
				}
				return s, s.MemoryBytes()
			})
		})
	}
}

func TestASearchForgetsFilesThatAreGone(t *testing.T) {
	pooltest.CheckCharge(t, func() (any, int64) {
		s := NewSearch(Changes{}, datafile.RecordColumns{}, 0)
		var files []*edit.File
		for i := range 30_000 {
			files = append(files, &edit.File{DataFile: format.DataFile{URI: fmt.Sprint(i)}})
		}
		must(s.Run(t.Context(), datafile.Config{}, files, time.Hour))
		must(s.Run(t.Context(), datafile.Config{}, files[:5000], time.Hour))
		return s, 5000 * searchedBytes
	})
}

func TestAnEditorStaysWithinItsCharge(t *testing.T) {
	const files, partitionID = 1000, 1000
	ids := must(datafile.FindRecordColumns(columns.Base()))
	for name, shape := range map[string]struct {
		uriBytes, boundBytes, partitionBytes int
		deletes                              bool
	}{
		"usual":            {uriBytes: 100, boundBytes: 16},
		"long URIs":        {uriBytes: 1000, deletes: true},
		"whole bounds":     {boundBytes: 2000},
		"small partitions": {partitionBytes: 4},
		"large partitions": {partitionBytes: 1024},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, house := t.Context(), tablestest.NewWarehouse(t)
			spec := iceberg.NewPartitionSpec(iceberg.PartitionField{SourceIDs: []int{ids.Key}, FieldID: partitionID,
				Name: "part", Transform: iceberg.IdentityTransform{}})
			m := must(house.Catalog.Create(ctx, format.Definition{Schema: columns.Base(), Spec: spec})).Metadata
			key, store := must(datafile.FindRecordColumns(m.Schema())).Key, must(house.Open(m.Location))
			child := must(snapshots.NewChild(ctx, store, m))
			for i := range files {
				bounds := map[int][]byte{key: make([]byte, shape.boundBytes)}
				f := format.DataFile{URI: fmt.Sprintf("%0*d", shape.uriBytes, i), Rows: 1, Bytes: 1,
					SpecID: m.DefaultSpecID, LowerBounds: bounds, UpperBounds: bounds}
				if shape.partitionBytes > 0 {
					f.Partition = map[int][]byte{partitionID: fmt.Appendf(nil, "%0*d", shape.partitionBytes, i)}
				}
				add := child.Add
				if shape.deletes {
					add, bounds[format.DeletePathID] = child.AddDeletes, []byte(f.URI)
				}
				must(0, add(ctx, f))
			}
			updates := format.AddSnapshot(must(child.Finish(ctx, "overwrite", time.Now())))
			m = must(house.Catalog.Commit(ctx, format.Commit{Updates: updates})).Metadata
			pooltest.CheckCharge(t, func() (any, int64) {
				e := must(edit.Open(ctx, edit.Config{Files: store}, m))
				return e, e.MemoryBytes()
			})
		})
	}
}

// Other programs may write whole keys as bounds, of which only the start is kept.
func TestKeysThatDifferBeyondTheKeptBoundsAreReplaced(t *testing.T) {
	key := func(offset int64) string { return fmt.Sprintf("%0100d", offset%(wantedMax+2)) }
	tb := newTable(t)
	files, id := tb.write(wantedMax+2, key), must(datafile.FindRecordColumns(tb.m.Schema())).Key
	files[0].LowerBounds[id], files[0].UpperBounds[id] = []byte(key(0)), []byte(key(wantedMax+1))
	tb.apply(Changes{Files: files}, 8<<20, time.Hour)
	for _, count := range []int{1, wantedMax + 1} {
		if deleted := tb.apply(Changes{Removals: tb.write(count, key)}, 8<<20, time.Hour); deleted != int64(count) {
			t.Errorf("%d removals have deleted %d rows", count, deleted)
		}
	}
}
