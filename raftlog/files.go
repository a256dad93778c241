package raftlog

import (
	"container/list"
	"slices"
	"sync"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// handle is an open segment file. It stays open while somebody holds a reference, the cache being one of the holders.
type handle struct {
	seg    *segment
	file   vfs.File
	refs   int
	cache  *fileCache
	budget *FileBudget   // nil while the file is pinned, as the active segment's is
	place  *list.Element // in the budget
	cost   int64         // charged to the budget
	idle   bool          // not read since Log.UseFileBudget
	// Of a sealed segment, from its files.
	points  sparse
	aborted abortedList
}

// fileCache holds the open segment files of a log: the active one, and the sealed ones that were read last.
type fileCache struct {
	mu     sync.Mutex
	open   []*handle // used last at the end
	shut   bool
	budget *FileBudget // of the sealed ones
}

// get returns a reference to the open file of a segment, or nil.
func (c *fileCache) get(seg *segment) *handle {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.find(seg)
}

// hold keeps the file of a segment open, if it is, until release is called. Closing a file writes its buffer, so
// whoever drops the active segment under a lock holds the file until that lock is released.
func (c *fileCache) hold(seg *segment) (release func()) {
	h := c.get(seg)
	if h == nil {
		return func() {}
	}
	return func() { c.release(h) }
}

func (c *fileCache) find(seg *segment) *handle {
	for i, h := range slices.Backward(c.open) {
		if h.seg == seg {
			copy(c.open[i:], c.open[i+1:])
			c.open[len(c.open)-1] = h
			h.refs++
			h.idle = false
			if h.budget != nil {
				h.budget.touch(h)
			}
			return h
		}
	}
	return nil
}

// put adds an open file and returns a reference to it; if another goroutine was faster, to the other's, and file is
// closed.
func (c *fileCache) put(seg *segment, file vfs.File, points sparse, list abortedList, pinned bool) (*handle, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.add(seg, file, points, list, pinned)
}

// replace puts the newest segment's file in the place of one that may be open for reading only. It is one step, as a
// reader in between would open such a one again.
func (c *fileCache) replace(seg *segment, file vfs.File) (*handle, error) {
	defer c.hold(seg)()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(seg)
	return c.add(seg, file, nil, nil, true)
}

func (c *fileCache) add(seg *segment, file vfs.File, points sparse, list abortedList, pinned bool) (*handle, error) {
	if c.shut {
		file.Close()
		return nil, ErrClosed
	}
	if h := c.find(seg); h != nil {
		file.Close()
		return h, nil
	}
	h := &handle{seg: seg, file: file, points: points, aborted: list, refs: 2, cache: c}
	c.open = append(c.open, h)
	if !pinned {
		c.budget.charge(h)
	}
	return h, nil
}

// evict forgets a sealed segment, unless that has happened already. Its file is closed outside the lock.
func (c *fileCache) evict(h *handle) {
	if held := c.takeOut(h); held {
		c.release(h)
	}
}

// takeOut passes the cache's reference to the caller, if the cache still has one.
func (c *fileCache) takeOut(h *handle) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.Index(c.open, h)
	if i < 0 {
		return false
	}
	h.refs++
	c.forget(i)
	return true
}

// enforceBudgets follows each addition of a sealed segment. The caller does not hold mu.
func (l *Log) enforceBudgets() {
	l.files.mu.Lock()
	files := l.files.budget
	l.files.mu.Unlock()
	files.enforce()
	l.tail.budget.enforce()
}

func (c *fileCache) forget(i int) {
	h := c.open[i]
	c.open = slices.Delete(c.open, i, i+1)
	if h.budget != nil {
		h.budget.refund(h)
	}
	if h.refs--; h.refs == 0 {
		h.file.Close()
	}
}

// release ends a reference. The last one may be to a file that was removed or replaced meanwhile. Closing that file
// frees its blocks, which can take a tenth of a second, and appends need the lock.
func (c *fileCache) release(h *handle) {
	c.mu.Lock()
	h.refs--
	last := h.refs == 0
	c.mu.Unlock()
	if last {
		h.file.Close()
	}
}

// unpin makes the file one of the cached ones, when its segment is sealed.
func (c *fileCache) unpin(h *handle) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if h.budget == nil && slices.Contains(c.open, h) {
		c.budget.charge(h)
	}
}

// drop forgets a segment; its file is closed when its last reader is done.
func (c *fileCache) drop(seg *segment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(seg)
}

func (c *fileCache) remove(seg *segment) {
	for i, h := range c.open {
		if h.seg == seg {
			c.forget(i)
			return
		}
	}
}

// close forgets all of them, and refuses further ones.
func (c *fileCache) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.shut = true
	for len(c.open) > 0 {
		c.forget(len(c.open) - 1)
	}
}
