package raftlog

import (
	"slices"

	"golang.org/x/sync/semaphore"
)

// fileCostMin is the least that an open segment is charged, which bounds the descriptors.
const fileCostMin = 128 << 10

// FileBudget lets logs that are read at random keep more segments open than others do. Opening a segment reads its
// whole index, which costs more than reading one batch.
type FileBudget struct{ bytes *semaphore.Weighted }

// NewFileBudget makes a budget of so many bytes of segment indexes, with at most one open file for each 128 KiB.
func NewFileBudget(bytes int64) *FileBudget { return &FileBudget{semaphore.NewWeighted(bytes)} }

// charge reports whether a handle may stay open at the budget's expense.
func (b *FileBudget) charge(h *handle) bool {
	cost := int64(max(len(h.points)*indexPointSize+len(h.aborted)*abortedEntrySize, fileCostMin))
	if b == nil || !b.bytes.TryAcquire(cost) {
		return false
	}
	h.refund = func() { b.bytes.Release(cost) }
	return true
}

// UseFileBudget sets the log's budget; nil means none. It closes the additional segments that nobody has read since the
// last call, so call it regularly.
func (l *Log) UseFileBudget(b *FileBudget) {
	c := &l.files
	c.mu.Lock()
	defer c.mu.Unlock()
	c.budget = b
	for i, h := range slices.Backward(c.open) {
		if h.refund != nil && (h.idle || b == nil) {
			c.forget(i)
		}
		h.idle = true
	}
}
