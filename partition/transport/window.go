package transport

import (
	"sync"
	"sync/atomic"
)

// window bounds how much is under way, in units and bytes. One item is always let in when nothing else is, so
// that an item larger than the limit cannot wait for ever.
type window struct {
	maxCount int
	maxBytes int64

	turn    chan struct{} // see keepOrder; it is full while the first in line waits for room
	waiting atomic.Int64  // bytes of the items in line

	mu    sync.Mutex
	count int
	bytes int64
	room  chan struct{} // closed and replaced when room is made; nil while nobody waits
}

// keepOrder makes enter admit items in the order of their arrival. Otherwise small items can keep a large one waiting
// for as long as they arrive. It must be called before the window is used.
func (w *window) keepOrder() { w.turn = make(chan struct{}, 1) }

// enter waits for room for n bytes. It returns false when one of the stop channels closes first.
func (w *window) enter(n int64, stop, stop2 <-chan struct{}) bool {
	if w.turn == nil {
		return w.awaitRoom(n, stop, stop2)
	}
	if w.waiting.Load() == 0 {
		room := w.tryEnter(n)
		if room == nil {
			return true
		}
	}
	w.waiting.Add(n)
	defer w.waiting.Add(-n)
	select {
	case w.turn <- struct{}{}:
	case <-stop:
		return false
	case <-stop2:
		return false
	}
	defer func() { <-w.turn }()
	return w.awaitRoom(n, stop, stop2)
}

// awaitRoom is enter without regard to others that wait.
func (w *window) awaitRoom(n int64, stop, stop2 <-chan struct{}) bool {
	for {
		room := w.tryEnter(n)
		if room == nil {
			return true
		}
		select {
		case <-room:
		case <-stop:
			return false
		case <-stop2:
			return false
		}
	}
}

// held is how many bytes have entered and not left.
func (w *window) held() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.bytes
}

// wait waits until something small could enter. It returns false when stop closes first.
func (w *window) wait(stop <-chan struct{}) bool {
	if !w.enter(0, stop, nil) {
		return false
	}
	w.leave(1, 0)
	return true
}

// tryEnter returns nil after entering, or a channel that closes when it is worth trying again.
func (w *window) tryEnter(n int64) <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	full := w.count >= w.maxCount || w.bytes+n > w.maxBytes
	if full && w.count > 0 {
		if w.room == nil {
			w.room = make(chan struct{})
		}
		return w.room
	}
	w.count++
	w.bytes += n
	return nil
}

// force enters without regard to the limits: for replies, which the requests they answer have bounded already.
func (w *window) force(n int64) {
	w.mu.Lock()
	w.count++
	w.bytes += n
	w.mu.Unlock()
}

// leave takes count items of n bytes together out.
func (w *window) leave(count int, n int64) {
	w.mu.Lock()
	w.count -= count
	w.bytes -= n
	if w.room != nil {
		close(w.room)
		w.room = nil
	}
	w.mu.Unlock()
}
