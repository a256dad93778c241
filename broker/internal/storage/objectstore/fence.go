package objectstore

import (
	"context"
	"errors"
	"io"
)

// ErrFenced means that a copy of this cluster owns the prefix. It lasts until an operator takes ownership back.
var ErrFenced = errors.New("fenced: a copy of this cluster owns the object store, or the brokers use different stores")

// Fence decides whether this cluster may change its objects. After any error, try again later.
type Fence interface {
	// CheckWrite precedes an upload. A cluster's first call claims the prefix.
	CheckWrite(ctx context.Context) error
	// CheckDelete precedes a deletion.
	CheckDelete(ctx context.Context) error
	// CheckEvict precedes the removal of local data. It fails unless all brokers use the same store, and never blocks.
	CheckEvict() error
	// NoteChange follows an upload or a deletion, also a failed one, which may have had its effect. It never blocks.
	NoteChange()
}

// Unfenced is a Fence that allows everything.
type Unfenced struct{}

func (Unfenced) CheckWrite(context.Context) error  { return nil }
func (Unfenced) CheckDelete(context.Context) error { return nil }
func (Unfenced) CheckEvict() error                 { return nil }
func (Unfenced) NoteChange()                       {}

// Guard returns a Store that asks the fence before each change, and tells it afterwards.
func Guard(s Store, f Fence) Store { return guarded{s, f} }

type guarded struct {
	Store
	fence Fence
}

func (g guarded) Create(ctx context.Context, name string, body io.Reader, size int64) error {
	if err := g.fence.CheckWrite(ctx); err != nil {
		return err
	}
	defer g.fence.NoteChange()
	return g.Store.Create(ctx, name, body, size)
}

func (g guarded) Replace(ctx context.Context, name string, data []byte, ifVersion Version) error {
	if err := g.fence.CheckWrite(ctx); err != nil {
		return err
	}
	defer g.fence.NoteChange()
	return g.Store.Replace(ctx, name, data, ifVersion)
}

func (g guarded) Delete(ctx context.Context, name string) error {
	if err := g.fence.CheckDelete(ctx); err != nil {
		return err
	}
	defer g.fence.NoteChange()
	return g.Store.Delete(ctx, name)
}
