package builtin_test

import (
	"context"
	"errors"
	"testing"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/tables/builtin"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/tablestest"
)

// The behaviour that all catalogs share is tested in package restcatalog.

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

var setA = format.Commit{Updates: []format.Update{format.SetProperties(map[string]string{"a": "1"})}}

func create(t *testing.T) (*tablestest.Warehouse, *format.Table) {
	w := tablestest.NewWarehouse(t)
	schema := iceberg.NewSchema(0, iceberg.NestedField{ID: 1, Name: "n", Type: iceberg.PrimitiveTypes.Int64})
	return w, must(w.Catalog.Create(t.Context(), format.Definition{Schema: schema}))
}

func TestLoadReadsOnlyANewFile(t *testing.T) {
	w, _ := create(t)
	store := w.Store.(*objectstore.Memory)
	must(w.NewCatalog().Commit(t.Context(), setA))
	before := store.Requests()
	for range 3 {
		if got := must(w.Catalog.Load(t.Context())); got.Metadata.Properties["a"] != "1" {
			t.Fatalf("got %+v", got.Metadata)
		}
	}
	if n := store.Requests() - before; n != 1 {
		t.Fatalf("the store has had %d requests", n)
	}
}

type lostSwap struct{ *tablestest.Pointer }

func (p lostSwap) Swap(ctx context.Context, old, new string) error {
	return errors.Join(p.Pointer.Swap(ctx, old, new), context.DeadlineExceeded)
}

func TestALostSwapLeavesAReadableTable(t *testing.T) {
	w, _ := create(t)
	c := builtin.New(builtin.Config{Pointer: lostSwap{w.Pointer}, Parent: tablestest.Root + "/tables", Open: w.Open})
	if _, err := c.Commit(t.Context(), setA); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("got %v", err)
	}
	if got := must(c.Load(t.Context())); got.Metadata.Properties["a"] != "1" {
		t.Fatalf("got %+v", got.Metadata)
	}
}

func TestAFailedWriteLeavesThePointer(t *testing.T) {
	w, table := create(t)
	w.Store.(*objectstore.Memory).SetDown(true)
	_, err := w.Catalog.Commit(t.Context(), setA)
	if err == nil || must(w.Pointer.Get(t.Context())) != table.MetadataLocation {
		t.Fatalf("the pointer has moved, and the commit has returned %v", err)
	}
}

func TestBadPointers(t *testing.T) {
	w, table := create(t)
	other := tablestest.Root + "/tables/other"
	must(0, must(w.Open(other)).Create(t.Context(), other+"/metadata/copy", must(table.Metadata.Encode())))
	for uri, want := range map[string]error{
		tablestest.Root + "/tables2/t/metadata/x":   format.ErrOutside,
		tablestest.Root + "/tables/../metadata/x":   format.ErrOutside,
		tablestest.Root + "/tables/t/u/metadata/x":  format.ErrOutside,
		other + "/metadata/copy":                    format.ErrOutside,
		table.Metadata.Location + "/metadata/never": objectstore.ErrNotFound,
	} {
		must(0, w.Catalog.Drop(t.Context()))
		must(0, w.Pointer.Swap(t.Context(), "", uri))
		if _, err := w.Catalog.Load(t.Context()); !errors.Is(err, want) || errors.Is(err, format.ErrNoTable) {
			t.Errorf("%s: got %v", uri, err)
		}
	}
}
