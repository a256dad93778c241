package panics

import (
	"context"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// Group is an errgroup.Group whose Wait resumes the first panic of its goroutines. The zero value is ready to use.
type Group struct {
	group  errgroup.Group
	cancel context.CancelCauseFunc // nil without WithContext
	first  atomic.Pointer[Error]
	err    atomic.Pointer[error] // the first one
}

// WithContext returns a Group, and a context that ends at its first error or panic, or when Wait returns.
func WithContext(ctx context.Context) (*Group, context.Context) {
	ctx, cancel := context.WithCancelCause(ctx)
	return &Group{cancel: cancel}, ctx
}

// SetLimit makes Go wait while n goroutines are running.
func (g *Group) SetLimit(n int) { g.group.SetLimit(n) }

// Go calls f on a new goroutine.
func (g *Group) Go(f func() error) {
	g.group.Go(func() (err error) {
		if caught := Catch(func() { err = f() }); caught != nil {
			g.first.CompareAndSwap(nil, caught)
			err = caught
		}
		if err != nil && g.err.CompareAndSwap(nil, new(err)) && g.cancel != nil {
			g.cancel(err)
		}
		return nil
	})
}

// Wait waits for all goroutines. It panics if one of them did, and otherwise returns the first error.
func (g *Group) Wait() error {
	_ = g.group.Wait() // Go keeps the errors
	if g.cancel != nil {
		g.cancel(nil)
	}
	g.first.Load().Raise()
	if err := g.err.Load(); err != nil {
		return *err
	}
	return nil
}

// WaitGroup is a Group for functions that return no error.
type WaitGroup struct{ group Group }

// Go calls f on a new goroutine.
func (w *WaitGroup) Go(f func()) { w.group.Go(func() error { f(); return nil }) }

// Wait waits for all goroutines. It panics if one of them did.
func (w *WaitGroup) Wait() { _ = w.group.Wait() }
