package service

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
)

// Term is one period in which this broker leads a partition. What a service keeps for a term is not replicated and may
// be lost at any time.
type Term struct {
	partition Partition
	number    uint64
	ctx       context.Context
	cancel    context.CancelFunc
	wg        sync.WaitGroup
	panicked  chan struct{}
	panicOnce sync.Once
}

// Number is the Raft term. Each leadership of the partition, on whichever broker, has a higher one.
func (t *Term) Number() uint64 { return t.number }

// Context ends with the term.
func (t *Term) Context() context.Context { return t.ctx }

// Go runs f in a goroutine. LeaderStop waits for it: f returns when the term's context ends. If the partition is
// a Container, a panic of f ends the term.
func (t *Term) Go(f func()) {
	t.wg.Go(func() {
		if c, ok := t.partition.(Container); !ok {
			f()
		} else if c.Contain(f) != nil {
			t.cancel()
			t.panicOnce.Do(func() { close(t.panicked) })
		}
	})
}

// Panicked is closed when a goroutine of the term has panicked. Callers that wait for that goroutine get no answer.
func (t *Term) Panicked() <-chan struct{} { return t.panicked }

// Over says that the term has ended, also where LeaderStop has not been called yet: what the service knows of deadlines
// may be out of date then, even if this broker leads again.
func (t *Term) Over() bool { return t.ctx.Err() != nil || t.partition.Term() != t.number }

// Ended is the error for callers of a service whose term has ended: they have to find the coordinator again.
func (t *Term) Ended() *api.Error { return notCoordinator(t.partition) }

func notCoordinator(p Partition) *api.Error {
	return api.Errorf(api.CodeNotCoordinator, "%s: this broker is not the coordinator", p.Name())
}

// Leadership has the terms of a service follow one another. T is what the service keeps for a term.
type Leadership[T any] struct {
	partition Partition
	begin     func(*Term) (state *T, end func())

	lifecycle sync.Mutex // held while a term starts or stops
	current   atomic.Pointer[running[T]]
}

type running[T any] struct {
	term  *Term // not embedded, or each importing package would compile wrappers of its methods
	state *T
	end   func()
}

// NewLeadership returns a Leadership without a term. begin is called when one starts: it makes the service's state and
// starts its goroutines with Term.Go. end is called when the term's context has ended and its goroutines perhaps have
// not.
func NewLeadership[T any](p Partition, begin func(*Term) (state *T, end func())) *Leadership[T] {
	return &Leadership[T]{partition: p, begin: begin}
}

// LeaderStart implements Service.
func (l *Leadership[T]) LeaderStart() error {
	l.lifecycle.Lock()
	defer l.lifecycle.Unlock()
	l.stopCurrent()
	t := &Term{partition: l.partition, number: l.partition.Term(), panicked: make(chan struct{})}
	if t.number == 0 {
		return notCoordinator(l.partition)
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	r := &running[T]{term: t}
	panics.Cleanup(func() { r.state, r.end = l.begin(t) }, t.cancel)
	l.current.Store(r)
	return nil
}

// LeaderStop implements Service.
func (l *Leadership[T]) LeaderStop() {
	l.lifecycle.Lock()
	defer l.lifecycle.Unlock()
	l.stopCurrent()
}

func (l *Leadership[T]) stopCurrent() {
	if r := l.current.Swap(nil); r != nil {
		r.term.cancel()
		r.end()
		r.term.wg.Wait()
	}
}

// Current is the state of the running term; CodeNotCoordinator if there is none, or if it is over.
func (l *Leadership[T]) Current() (*T, error) {
	r := l.current.Load()
	if r == nil || r.term.Over() {
		return nil, notCoordinator(l.partition)
	}
	return r.state, nil
}
