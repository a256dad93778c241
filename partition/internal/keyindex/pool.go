package keyindex

import (
	"context"
	"sync/atomic"
)

// Pool bounds the memory, the open files and the background work of all indexes of a broker.
type Pool struct {
	bytes        int64
	flushEntries int
	used         atomic.Int64 // by memtables
	indexes      atomic.Int64
	// A build may wait for the object store, so it does not share slots with other work.
	lookups, updates, merges, builds slots
}

// NewPool returns a pool whose memtables are flushed early when they take more than so many bytes. At twice as much,
// those above their share stop growing.
func NewPool(bytes int64) *Pool {
	return &Pool{bytes: bytes, flushEntries: int(max(min(bytes/(2*entryBytes), ChunkEntries/2), 1)),
		lookups: make(slots, 32), updates: make(slots, 4), merges: make(slots, 2), builds: make(slots, 2)}
}

// exceeds reports whether a memtable has reached a multiple of the size at which it is flushed.
func (p *Pool) exceeds(m *memtable, times int) bool {
	return len(m.entries) >= times*p.flushEntries ||
		p.used.Load() > int64(times)*p.bytes && 2*m.memory()*p.indexes.Load() > p.bytes
}

// slots is a semaphore.
type slots chan struct{}

func (s slots) do(ctx context.Context, f func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case s <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-s }()
	return f()
}
