package positions

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/flotilla-log/flotilla/proto/record"
)

// These are heap bytes. The charge of an extent includes a small Note.
const positionCharge, extentCharge = 20, 160

// Budget is the memory that a Cache shares with others.
type Budget interface {
	// Add charges bytes, or takes a charge back.
	Add(bytes int64)
	// HasSpare reports whether caches may keep what they have, and grow.
	HasSpare() bool
}

// Cache has the extents of one log. It is safe for concurrent use, and calls its Budget with its lock held.
type Cache struct {
	Budget   Budget
	BytesMax int64

	mu      sync.Mutex
	extents []*Extent // by offset; they do not overlap
	bytes   int64
}

func (e *Extent) bytes() int64 { return extentCharge + int64(cap(e.list))*positionCharge }

// Bytes returns what the Cache has charged.
func (c *Cache) Bytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes
}

// At returns the Extent that has an offset, or nil.
func (c *Cache) At(offset record.Offset) *Extent {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := c.search(offset); i < len(c.extents) && c.extents[i].From <= offset {
		return c.extents[i]
	}
	return nil
}

// search returns the index of the first extent that ends after an offset. The caller holds c.mu.
func (c *Cache) search(offset record.Offset) int {
	i, _ := slices.BinarySearchFunc(c.extents, offset+1,
		func(e *Extent, end record.Offset) int { return cmp.Compare(e.To, end) })
	return i
}

// Add keeps an Extent, which may be nil. It evicts random ones to make room, because a reader may never come back for
// the rest of its Extent.
func (c *Cache) Add(e *Extent) {
	if e == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(e.From, e.To)
	c.extents = slices.Insert(c.extents, c.search(e.From), e)
	c.charge(e.bytes())
	c.evict()
}

// Remove removes the extents that have any offset in a range.
func (c *Cache) Remove(from, to record.Offset) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(from, to)
}

// Retain removes the extents for which keep returns false. keep must not call the Cache.
func (c *Cache) Retain(keep func(*Extent) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var kept []*Extent
	for _, e := range c.extents {
		if keep(e) {
			kept = append(kept, e)
		} else {
			c.charge(-e.bytes())
		}
	}
	c.extents = kept
}

// Shed frees the memory that others have come to need.
func (c *Cache) Shed() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.evict()
}

// evict needs c.mu.
func (c *Cache) evict() {
	for len(c.extents) > 0 && (c.bytes > c.BytesMax || !c.Budget.HasSpare()) {
		e := c.extents[rand.IntN(len(c.extents))]
		c.remove(e.From, e.To)
	}
}

// remove needs c.mu.
func (c *Cache) remove(from, to record.Offset) {
	first := c.search(from)
	last := first
	for ; last < len(c.extents) && c.extents[last].From < to; last++ {
		c.charge(-c.extents[last].bytes())
	}
	c.extents = slices.Delete(c.extents, first, last)
}

func (c *Cache) charge(bytes int64) {
	c.bytes += bytes
	c.Budget.Add(bytes)
}
