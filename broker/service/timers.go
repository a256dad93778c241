package service

import (
	"container/heap"
	"context"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/wake"
)

const (
	// expireAtOnce bounds how many deadlines are taken off the heap under one lock.
	expireAtOnce = 1000
	// retryAfter is how long a deadline waits whose event could not be proposed.
	retryAfter = time.Second
)

// Timers are deadlines by name, at most one of each. All of a term are in one heap and fire on one goroutine.
type Timers[K comparable] struct {
	sooner chan struct{} // has something in it when a deadline has become the earliest

	mu    sync.Mutex
	heap  timerHeap[K]
	named map[K]*timer[K]
}

// Timer is a deadline that has passed.
type Timer[K comparable] struct {
	Key K
	// Mark is what Set was given: the state that the deadline was about, so that an event of an earlier one can be
	// told.
	Mark uint64
}

type timer[K comparable] struct {
	Timer[K]
	// due orders the heap, and deadline is when the timer passes. Extending the deadline leaves the heap alone. When
	// due comes, the timer goes back into the heap.
	due, deadline time.Time
	index         int
}

// NewTimers returns no deadlines.
func NewTimers[K comparable]() *Timers[K] {
	return &Timers[K]{named: map[K]*timer[K]{}, sooner: make(chan struct{}, 1)}
}

// Has says whether there is a deadline of that name.
func (ts *Timers[K]) Has(key K) bool {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return ts.named[key] != nil
}

// Mark is what the deadline of that name was set with; 0 if there is none.
func (ts *Timers[K]) Mark(key K) uint64 {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if tm := ts.named[key]; tm != nil {
		return tm.Mark
	}
	return 0
}

// Deadline returns when a timer passes, or false if there is none of that name.
func (ts *Timers[K]) Deadline(key K) (time.Time, bool) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if tm := ts.named[key]; tm != nil {
		return tm.deadline, true
	}
	return time.Time{}, false
}

// Set arms or re-arms a deadline.
func (ts *Timers[K]) Set(key K, deadline time.Time, mark uint64) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.set(key, deadline, mark)
}

// set needs mu.
func (ts *Timers[K]) set(key K, deadline time.Time, mark uint64) {
	tm, known := ts.named[key]
	if !known {
		tm = &timer[K]{Timer: Timer[K]{Key: key}}
		ts.named[key] = tm
	}
	tm.due, tm.deadline, tm.Mark = deadline, deadline, mark
	if known {
		heap.Fix(&ts.heap, tm.index)
	} else {
		heap.Push(&ts.heap, tm)
	}
	if tm.index == 0 {
		wake.Up(ts.sooner)
	}
}

// Extend moves a deadline out, if there is one, in constant time.
func (ts *Timers[K]) Extend(key K, deadline time.Time) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if tm := ts.named[key]; tm != nil && deadline.After(tm.deadline) {
		tm.deadline = deadline
	}
}

// Drop removes a deadline, if there is one.
func (ts *Timers[K]) Drop(key K) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if tm := ts.named[key]; tm != nil {
		heap.Remove(&ts.heap, tm.index)
		delete(ts.named, key)
	}
}

// Again brings back a deadline that has passed, after a second, unless there is a new one of its name: its event could
// not be proposed.
func (ts *Timers[K]) Again(tm Timer[K]) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.named[tm.Key] == nil {
		ts.set(tm.Key, time.Now().Add(retryAfter), tm.Mark)
	}
}

// Run calls fire for each deadline that passes, until ctx ends. fire may set deadlines, and must not block for long.
func (ts *Timers[K]) Run(ctx context.Context, fire func(Timer[K])) {
	wait := time.NewTimer(0)
	defer wait.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-wait.C:
		case <-ts.sooner:
		}
		passed, next, more := ts.expire(time.Now(), expireAtOnce)
		for _, tm := range passed {
			fire(tm)
		}
		if more {
			wait.Reset(time.Until(next))
		} else {
			wait.Stop()
		}
	}
}

// expire removes and returns up to limit deadlines that have passed, and says when to look again (false: there is no
// deadline left).
func (ts *Timers[K]) expire(now time.Time, limit int) (passed []Timer[K], next time.Time, more bool) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for len(ts.heap) > 0 && len(passed) < limit {
		tm := ts.heap[0]
		switch {
		case tm.due.After(now):
			return passed, tm.due, true
		case tm.deadline.After(now):
			tm.due = tm.deadline
			heap.Fix(&ts.heap, 0)
		default:
			heap.Pop(&ts.heap)
			delete(ts.named, tm.Key)
			passed = append(passed, tm.Timer)
		}
	}
	return passed, now, len(ts.heap) > 0
}

type timerHeap[K comparable] []*timer[K]

func (h timerHeap[K]) Len() int           { return len(h) }
func (h timerHeap[K]) Less(i, j int) bool { return h[i].due.Before(h[j].due) }
func (h timerHeap[K]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *timerHeap[K]) Push(x any) {
	tm := x.(*timer[K])
	tm.index = len(*h)
	*h = append(*h, tm)
}

func (h *timerHeap[K]) Pop() any {
	last := len(*h) - 1
	tm := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return tm
}
