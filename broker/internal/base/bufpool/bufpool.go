// Package bufpool keeps a bounded amount of network buffers for reuse.
package bufpool

import (
	"math/bits"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const (
	// Buffers of more than 128 bytes and up to 4 MiB are kept.
	minShift, maxShift = 7, 22
	// There are eight sizes for each power of two, so less than an eighth of a buffer is unused.
	stepShift = 3
	// emptyEvery is how often a pool drops its buffers, so that sizes that are no longer used take no memory.
	emptyEvery = 5 * time.Second
)

// Pool is safe for concurrent use. A nil Pool keeps nothing. Unlike a sync.Pool, it has a limit in bytes.
type Pool struct {
	limit   int64
	bytes   atomic.Int64
	timing  atomic.Bool // a timer will call empty
	classes [(maxShift - minShift) << stepShift]class
}

// class has the free buffers of one size.
type class struct {
	mu   sync.Mutex
	free [][]byte
}

// New returns a pool that keeps at most limit bytes.
func New(limit int64) *Pool { return &Pool{limit: limit} }

// Bytes is the memory of the free buffers.
func (p *Pool) Bytes() int64 { return p.bytes.Load() }

// classOf returns the class for n bytes, or nil, and the capacity of its buffers.
func (p *Pool) classOf(n int) (c *class, capacity int) {
	if p == nil || n <= 1<<minShift || n > 1<<maxShift {
		return nil, n
	}
	shift := bits.Len(uint(n-1)) - 1
	base, step := 1<<shift, 1<<(shift-stepShift)
	steps := (n - 1 - base) / step
	return &p.classes[(shift-minShift)<<stepShift+steps], base + (steps+1)*step
}

// Get returns n bytes of arbitrary content. The caller need not give them back.
func (p *Pool) Get(n int) []byte {
	c, capacity := p.classOf(n)
	if c != nil {
		if b := c.pop(); b != nil {
			p.bytes.Add(-int64(capacity))
			return b[:n]
		}
	}
	return make([]byte, n, capacity)
}

// Put takes a buffer that nothing refers to any more. In tests it overwrites the buffer, which exposes a late reader.
func (p *Pool) Put(b []byte) {
	if testing.Testing() {
		poison(b)
	}
	c, capacity := p.classOf(cap(b))
	if c == nil || capacity != cap(b) {
		return
	}
	total := p.bytes.Add(int64(capacity))
	if total > p.limit {
		p.bytes.Add(-int64(capacity))
		return
	}
	c.push(b)
	wasTiming := p.timing.Swap(true)
	if !wasTiming {
		time.AfterFunc(emptyEvery, p.empty)
	}
}

func (p *Pool) empty() {
	p.timing.Store(false)
	for i := range p.classes {
		for _, b := range p.classes[i].takeAll() {
			p.bytes.Add(-int64(cap(b)))
		}
	}
}

func poison(b []byte) {
	for n := copy(b, "\xdb"); n < len(b); n *= 2 {
		copy(b[n:], b[:n])
	}
}

func (c *class) push(b []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.free = append(c.free, b)
}

func (c *class) pop() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	last := len(c.free) - 1
	if last < 0 {
		return nil
	}
	b := c.free[last]
	c.free[last] = nil
	c.free = c.free[:last]
	return b
}

func (c *class) takeAll() [][]byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	free := c.free
	c.free = nil
	return free
}
