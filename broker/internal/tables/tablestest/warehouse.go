// Package tablestest has catalogs and stores for the tests of tables.
package tablestest

import (
	"context"
	"sync"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/tables/builtin"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

// Root is the URI of a Warehouse's store.
const Root = "s3://warehouse"

// Warehouse is one table of the built-in catalog, in memory. It starts no goroutines.
type Warehouse struct {
	// Store is an *objectstore.Memory. A test may wrap it before its first use.
	Store   objectstore.Store
	Catalog format.Catalog
	Pointer *Pointer
}

// NewWarehouse returns a warehouse whose table does not exist yet.
func NewWarehouse(t testing.TB) *Warehouse {
	t.Helper()
	w := &Warehouse{Store: objectstore.NewMemory(1), Pointer: &Pointer{}}
	w.Catalog = w.NewCatalog()
	return w
}

// NewCatalog returns another entry for the same table, as a second broker would have it.
func (w *Warehouse) NewCatalog() format.Catalog {
	return builtin.New(builtin.Config{Pointer: w.Pointer, Parent: Root + "/tables", Open: w.Open})
}

// Open returns the files at a location.
func (w *Warehouse) Open(location string) (format.Files, error) {
	return format.NewFiles(w.Store, Root, location)
}

// Pointer is a builtin.Pointer in memory.
type Pointer struct {
	mu  sync.Mutex
	uri string
}

// Get implements builtin.Pointer.
func (p *Pointer) Get(ctx context.Context) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.uri, ctx.Err()
}

// Swap implements builtin.Pointer.
func (p *Pointer) Swap(ctx context.Context, old, new string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return err
	}
	if p.uri != old {
		return format.ErrConflict
	}
	p.uri = new
	return nil
}
