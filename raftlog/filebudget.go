package raftlog

import (
	"container/list"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	// fileCostMin is the least that an open segment is charged, which bounds the descriptors.
	fileCostMin = 128 << 10
	// filesKept is how many sealed segments a budget keeps open however small it is. Without them, a reader would load a
	// whole index for each entry.
	filesKept = 4
)

// FileBudget keeps the most recently read sealed segments of some logs open, with their indexes. Opening a segment
// reads its whole index, which costs more than reading one batch. Every TailBudget includes a FileBudget.
type FileBudget struct {
	limit atomic.Int64
	used  atomic.Int64 // changes under mu

	mu     sync.Mutex // after fileCache.mu
	recent list.List  // of *handle, the least recently read first
}

// NewFileBudget makes a budget of four segments and so many further bytes of segment indexes, with at most one open
// file for each 128 KiB.
func NewFileBudget(bytes int64) *FileBudget {
	b := new(FileBudget)
	b.limit.Store(max(bytes, bytes+filesKept*fileCostMin)) // the sum may overflow
	return b
}

// charge adds a sealed segment. The caller holds the lock of the handle's cache, and calls enforce after releasing it.
func (b *FileBudget) charge(h *handle) {
	b.mu.Lock()
	defer b.mu.Unlock()
	h.cost = int64(max(cap(h.points)*indexPointSize+cap(h.aborted)*abortedEntrySize, fileCostMin))
	h.budget, h.place = b, b.recent.PushBack(h)
	b.used.Add(h.cost)
}

func (b *FileBudget) touch(h *handle) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.recent.MoveToBack(h.place)
}

func (b *FileBudget) refund(h *handle) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.recent.Remove(h.place)
	b.used.Add(-h.cost)
}

func (b *FileBudget) enforce() { b.shrink(b.limit.Load()) }

// shrink evicts segments until the rest fits into so many bytes. The caller holds no lock of a fileCache.
func (b *FileBudget) shrink(bytes int64) {
	for h := b.oldestAbove(bytes); h != nil; h = b.oldestAbove(bytes) {
		h.cache.evict(h)
	}
}

func (b *FileBudget) oldestAbove(bytes int64) *handle {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.used.Load() <= bytes || b.recent.Len() <= filesKept {
		return nil
	}
	return b.recent.Front().Value.(*handle)
}

// UseFileBudget gives the log another budget than that of its TailBudget; nil takes it back. It closes the sealed
// segments that nobody has read since the last call, so call it regularly.
func (l *Log) UseFileBudget(b *FileBudget) {
	if b == nil {
		b = &l.tail.budget.files
	}
	c := &l.files
	c.mu.Lock()
	defer c.mu.Unlock()
	c.budget = b
	for i, h := range slices.Backward(c.open) {
		if h.budget != nil && (h.idle || h.budget != b) {
			c.forget(i)
		}
		h.idle = true
	}
}
