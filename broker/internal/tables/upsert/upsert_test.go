package upsert

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/broker/internal/tables/edit"
	"github.com/flotilla-log/flotilla/broker/internal/tables/edit/edittest"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/tablestest"
	"github.com/flotilla-log/flotilla/proto/record"
)

var errInjected = errors.New("injected failure")

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// table has rows without values. As the files of a search, it counts reads and lets some fail.
type table struct {
	*testing.T
	format.Files
	catalog format.Catalog
	m       *format.Metadata
	next    int64
	// keyIDs makes each key its own ID.
	keyIDs bool

	failEvery    int64
	reads, bytes atomic.Int64
}

func newTable(t *testing.T) *table {
	house := tablestest.NewWarehouse(t)
	m := must(house.Catalog.Create(t.Context(), format.Definition{Schema: columns.UpsertBase()})).Metadata
	return &table{T: t, Files: must(house.Open(m.Location)), catalog: house.Catalog, m: m}
}

func (t *table) Open(ctx context.Context, uri string, offset, length int64) (io.ReadCloser, error) {
	t.bytes.Add(length)
	reads := t.reads.Add(1)
	if t.failEvery > 0 && reads%t.failEvery == 0 {
		return nil, errInjected
	}
	return t.Files.Open(ctx, uri, offset, length)
}

// write calls key for each of count further offsets.
func (t *table) write(count int, key func(offset int64) string) []format.DataFile {
	w := must(datafile.NewWriter(datafile.Config{Files: t.Files, Schema: t.m.Schema(), Spec: t.m.Spec(),
		KeyFilter: true, MemoryBytes: 10 << 20}))
	for range count {
		r := record.Record{Offset: record.Offset(t.next), Key: []byte(key(t.next))}
		must(0, w.Write(t.Context(), t.row(&r)))
		t.next++
	}
	return must(w.Close(t.Context()))
}

func (t *table) row(r *record.Record) datafile.Row {
	if t.keyIDs {
		return datafile.Row{Record: r, KeyID: r.Key}
	}
	return datafile.Row{Record: r}
}

// apply commits changes, and returns the number of deleted rows.
func (t *table) apply(changes Changes, memoryBytes int64, turn time.Duration) (deleted int64) {
	ctx := t.Context()
	t.reads.Store(0)
	t.bytes.Store(0)
	if t.keyIDs {
		changes.Comparison = ByID
	}
	e := must(edit.Open(ctx, edit.Config{Files: t.Files, KeyIDs: t.keyIDs}, t.m))
	for _, f := range changes.Files {
		e.Add(f)
	}
	s := NewSearch(changes, must(datafile.FindRecordColumns(t.m.Schema())), memoryBytes)
	for done := false; !done; {
		var err error
		done, err = s.Run(ctx, datafile.Config{Files: t}, e.Files(), turn)
		if err != nil && !errors.Is(err, errInjected) {
			t.Fatal(err)
		}
	}
	for _, f := range e.Files() {
		deleted += must(s.Delete(ctx, e, f))
	}
	snapshot := must(e.Finish(ctx, "overwrite", time.Now()))
	t.m = must(t.catalog.Commit(ctx, format.Commit{Updates: format.AddSnapshot(snapshot)})).Metadata
	return deleted
}

func (t *table) offsets(aliases Aliases) map[string]int64 {
	found := map[string]int64{}
	for _, row := range must(edittest.LiveRows(t.Context(), t.Files, t.m)) {
		own := row.Columns[columns.RecordColumn].(map[string]any)
		_, key := aliases.split(own["key"].([]byte))
		if _, twice := found[string(key)]; twice {
			t.Fatalf("the key %s has two rows", key)
		}
		found[string(key)] = own["offset"].(int64)
	}
	return found
}

func TestTheResultDependsOnNeitherPassesNorTurnsNorFailures(t *testing.T) {
	for seed, aliases := range []Aliases{nil, {{[]byte("x/"), []byte("yy/")}}} {
		tb, random, want := newTable(t), rand.New(rand.NewPCG(uint64(seed), 1)), map[string]int64{}
		tb.failEvery = 7
		draw := func(note func(key string, offset int64)) func(int64) string {
			return func(offset int64) string {
				key := fmt.Sprint(random.IntN(4 * wantedMax))
				note(key, offset)
				if aliases == nil {
					return key
				}
				return string(aliases[0][random.IntN(2)]) + key
			}
		}
		put := draw(func(key string, offset int64) { want[key] = offset })
		remove := draw(func(key string, _ int64) { delete(want, key) })
		for round, count := range []int{wantedMax, 3, 300, wantedMax, wantedMax, 1, 200, 50} {
			changes := Changes{Aliases: aliases, Files: tb.write(count, put)}
			changes.Removals = tb.write(count/2, remove)
			if round == 6 {
				changes.Truncated = map[int32]int64{0: tb.next}
				clear(want)
			}
			changes.Files = append(tb.write(count, put), changes.Files...)
			tb.apply(changes, int64(count)*slotBytes*[]int64{8, 1, 3}[round%3], 0)
			if got := tb.offsets(aliases); !maps.Equal(got, want) {
				t.Fatalf("seed %d, round %d: the table has other rows: %d for %d", seed, round, len(got), len(want))
			}
		}
	}
}

func longKey(offset int64) string {
	random := rand.NewPCG(uint64(offset), 1)
	return fmt.Sprintf("%x%x%x%x", random.Uint64(), random.Uint64(), random.Uint64(), random.Uint64())
}

func TestASmallCommitReadsLittle(t *testing.T) {
	t.Run("bytes", func(t *testing.T) { readLittle(t, false) })
	t.Run("IDs", func(t *testing.T) { readLittle(t, true) })
}

func readLittle(t *testing.T, keyIDs bool) {
	tb := newTable(t)
	tb.keyIDs = keyIDs
	files := tb.write(60_000, longKey)
	tb.apply(Changes{Files: files}, 64<<20, time.Hour)
	var size int64
	for _, f := range files {
		size += f.Bytes
	}
	one := tb.write(1, func(int64) string { return longKey(12_345) })
	deleted := tb.apply(Changes{Removals: one}, 64<<20, time.Hour)
	if deleted != 1 || tb.bytes.Load() > size/2 {
		t.Errorf("deleting %d rows has read %d of %d bytes", deleted, tb.bytes.Load(), size)
	}
	for _, count := range []int{1, 2 * wantedMax} {
		beyond := tb.write(count, func(offset int64) string { return fmt.Sprint("z", offset) })
		tb.apply(Changes{Removals: beyond}, 64<<20, time.Hour)
		if tb.reads.Load() != 1 {
			t.Errorf("%d keys beyond all bounds have taken %d reads", count, tb.reads.Load())
		}
	}
}

func TestAFileHasFewDeleteFiles(t *testing.T) {
	const rows, step = 60_000, 3000
	tb, most := newTable(t), 0
	key := func(offset int64) string { return fmt.Sprint(offset % rows) }
	tb.apply(Changes{Files: tb.write(rows, key)}, 64<<20, time.Hour)
	for range rows / step {
		deleted := tb.apply(Changes{Removals: tb.write(step, key)}, 64<<20, time.Hour)
		_, deletes, err := edittest.Entries(t.Context(), tb.Files, tb.m)
		if err != nil || deleted != step {
			t.Fatalf("%d rows were deleted: %v", deleted, err)
		}
		most = max(most, len(deletes))
	}
	if most < 2 || most > 4 {
		t.Errorf("the file has had up to %d delete files", most)
	}
	summary := tb.m.Current().Summary
	if summary["total-files-size"] != "0" || summary["total-position-deletes"] != "0" {
		t.Errorf("the empty table has the summary %v", summary)
	}
}

func TestTheHashTableStaysWithinItsMemory(t *testing.T) {
	const memoryBytes = 8 << 20
	s := NewSearch(Changes{Files: []format.DataFile{{Rows: 10_000_000}}}, datafile.RecordColumns{}, memoryBytes)
	var table keyTable
	table.reset(s.perPass)
	if size := (len(table.slots) - slotsMin) * int(unsafe.Sizeof(slot{})+1); size > memoryBytes/2 {
		t.Errorf("the table takes %d bytes", size)
	}
}
