package edit

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/snapshots"
	"github.com/flotilla-log/flotilla/broker/internal/tables/tablestest"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// Each Editor begins with the counts that earlier manifests would have left, and reads a manifest with one more file.
func TestTheListOfFilesHasLimits(t *testing.T) {
	ctx, house := t.Context(), tablestest.NewWarehouse(t)
	definition := format.Definition{Schema: columns.Base(), Spec: iceberg.NewPartitionSpec()}
	empty := must(house.Catalog.Create(ctx, definition)).Metadata
	cfg := Config{Files: must(house.Open(empty.Location))}
	child := must(snapshots.NewChild(ctx, cfg.Files, empty))
	file := format.DataFile{URI: strings.Repeat("a", 10_000), Rows: 1, Bytes: 1, SpecID: empty.DefaultSpecID}
	must(0, child.Add(ctx, file))
	updates := format.AddSnapshot(must(child.Finish(ctx, "append", time.Now())))
	m := must(house.Catalog.Commit(ctx, format.Commit{Updates: updates})).Metadata
	last := must(Open(ctx, cfg, m))
	for name, c := range map[string]struct {
		files  int
		memory int64
		want   error
	}{
		"at both limits":      {FilesMax - 1, memoryBytesMax - last.MemoryBytes(), nil},
		"one file more":       {FilesMax, 0, ErrTooManyFiles},
		"one byte more":       {0, memoryBytesMax - last.MemoryBytes() + 1, ErrTooManyFiles},
		"no room for the URI": {0, memoryBytesMax - int64(len(file.URI)), ErrTooManyFiles},
	} {
		e := must(Open(ctx, cfg, empty))
		e.count, e.memory = c.files, c.memory
		if err := e.read(ctx, m, last.Manifests()[0]); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}
