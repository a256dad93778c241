// Package wake tells goroutines that there is something new to look at.
package wake

import (
	"context"
	"sync"
	"time"
)

// Up leaves a note in a channel with room for one, unless there is a note already: the goroutine that reads the channel
// looks once for all notes before it.
func Up(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// Notifier wakes any number of goroutines. Each of them takes Wait's channel first, then looks, then waits for the
// channel.
type Notifier struct {
	mu sync.Mutex
	ch chan struct{} // nil: nobody waits
}

// NewNotifier returns a Notifier.
func NewNotifier() *Notifier { return &Notifier{} }

// Wait returns a channel that is closed at the next Notify.
func (n *Notifier) Wait() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ch == nil {
		n.ch = make(chan struct{})
	}
	return n.ch
}

// Notify wakes all who wait.
func (n *Notifier) Notify() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ch != nil {
		close(n.ch)
		n.ch = nil
	}
}

// Pause returns after d, or false as soon as ctx ends.
func Pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
