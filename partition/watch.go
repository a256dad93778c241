package partition

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// overflowPoll is the pause of a reader for which there was no place among the watchers. It then looks by itself.
const overflowPoll = 100 * time.Millisecond

// watchers are the readers that wait for records. The state machine wakes them after each group of entries. Nobody
// polls, and a reader that waits costs no goroutine.
type watchers struct {
	mu     sync.Mutex
	limit  int
	waits  []*watcher // in no order
	closed bool
}

// watcher is one reader's wait at one replica. It can be started again after stop.
type watcher struct {
	from      record.Offset
	ch        chan<- struct{}
	set       *WatchSet   // nil for Watch and WatchLocal
	list      *watchers   // where it was started last
	poll      *time.Timer // replaces a place in a list that is full
	place     int         // its index in list.waits plus one, or 0; guarded by list.mu
	fired     atomic.Bool
	isolation record.Isolation
	// notify, unless it is nil, replaces ch. The watcher then waits for any offsets but seen.
	notify func()
	seen   record.Offsets
}

func (w *watcher) due(o record.Offsets) bool {
	if w.notify != nil {
		return o != w.seen
	}
	return o.End(w.isolation) > w.from
}

// NotifyChange calls notify once, as soon as the offsets differ from seen, leadership is lost, or the replica closes.
// It may call for nothing. notify must neither block nor call the replica. stop may be called more than once.
func (r *Replica) NotifyChange(seen record.Offsets, notify func()) (stop func()) {
	w := &watcher{notify: notify, seen: seen}
	w.start(r, false)
	return w.stop
}

func (w *watcher) wake() {
	if w.notify != nil {
		w.notify()
		return
	}
	w.fired.Store(true)
	if w.set != nil && w.set.deferred.Add(-1) > 0 {
		return
	}
	select {
	case w.ch <- struct{}{}:
	default: // a wake-up is already there
	}
}

// start registers w. It is woken at once if there is something to read or the replica cannot be read, and beyond the
// limit after overflowPoll. The replica is checked after w is in the list, so that no change between can be missed.
func (w *watcher) start(r *Replica, local bool) {
	w.list, w.poll = &r.watchers, nil
	closed, full := w.list.add(w)
	ended := closed || w.due(r.Offsets()) || r.broken() != nil || !local && !r.IsLeader()
	switch {
	case ended:
		if listed := w.list.remove(w); listed || closed || full { // otherwise the replica has just woken it
			w.wake()
		}
	case full:
		w.poll = time.AfterFunc(overflowPoll, w.wake)
	}
}

// stop does nothing for a watcher that was never started.
func (w *watcher) stop() {
	if w.poll != nil {
		w.poll.Stop()
	} else if w.list != nil {
		w.list.remove(w)
	}
}

func (ws *watchers) add(w *watcher) (closed, full bool) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	closed, full = ws.closed, len(ws.waits) >= ws.limit
	if !closed && !full {
		ws.waits = append(ws.waits, w)
		w.place = len(ws.waits)
	}
	return closed, full
}

func (ws *watchers) remove(w *watcher) (listed bool) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if w.place == 0 {
		return false
	}
	ws.removeLocked(w)
	return true
}

// removeLocked moves the last watcher into the place of w.
func (ws *watchers) removeLocked(w *watcher) {
	n := len(ws.waits) - 1
	last := ws.waits[n]
	ws.waits[w.place-1], last.place = last, w.place
	ws.waits[n], w.place = nil, 0
	ws.waits = ws.waits[:n]
}

// advance wakes those who have something to read now.
func (ws *watchers) advance(o record.Offsets) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for i := len(ws.waits) - 1; i >= 0; i-- {
		if w := ws.waits[i]; w.due(o) {
			ws.removeLocked(w)
			w.wake()
		}
	}
}

// wakeAll wakes everyone: leadership was lost, or, with closed, the replica closes.
func (ws *watchers) wakeAll(closed bool) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.closed = ws.closed || closed
	for _, w := range ws.waits {
		w.place = 0
		w.wake()
	}
	ws.waits = nil
}

// WatchSet is Watch for a reader of many replicas. It has numbered watches that share a channel, allocates nothing for
// each, and tells which of them have fired. The others stay registered. One goroutine at a time may use it.
type WatchSet struct {
	watchers []watcher
	deferred atomic.Int64 // see WakeAfter
}

// NewWatchSet returns n watches that send on ch without blocking. Give ch a buffer of one. The set must be closed.
func NewWatchSet(n int, ch chan<- struct{}) *WatchSet {
	s := &WatchSet{watchers: make([]watcher, n)}
	for i := range s.watchers {
		s.watchers[i].ch, s.watchers[i].set = ch, s
	}
	return s
}

// Watch replaces watch n. It fires once, when Replica.Watch would send, or with local, Replica.WatchLocal.
func (s *WatchSet) Watch(n int, r *Replica, from record.Offset, i record.Isolation, local bool) {
	w := &s.watchers[n]
	w.stop()
	w.from, w.isolation = from, i
	w.start(r, local)
}

// TakeFired reports whether watch n has fired since the last such call.
func (s *WatchSet) TakeFired(n int) bool {
	fired := &s.watchers[n].fired
	return fired.Load() && fired.Swap(false)
}

// WakeAfter defers the next send until count more watches have fired. Afterwards, each watch sends again.
func (s *WatchSet) WakeAfter(count int) { s.deferred.Store(int64(count)) }

// Close cancels all watches.
func (s *WatchSet) Close() {
	for i := range s.watchers {
		s.watchers[i].stop()
	}
}
