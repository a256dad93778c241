// Package keyindex maps the hashes of keys to the offsets of a partition's committed records.
//
// The index is a log-structured merge tree: a memtable for the newest records, and sorted files (runs) for older ranges
// of offsets. It may list too much: records that are aborted, compacted away, or of another key with the same hash. The
// caller reads the records and decides. The index never omits a record: a lookup in a range that it does not cover
// fails with ErrBuilding.
package keyindex

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// ErrBuilding means that Update or Maintain has to run first.
var ErrBuilding = errors.New("the key index is being built: try again shortly")

// Position identifies an entry of the Raft log, and so all records before it.
type Position struct{ Index, Term uint64 }

// View is the state of a partition.
type View struct {
	Start, End record.Offset // the log start and the high watermark
	Local      record.Offset // the first offset on the local disk
	Clean      record.Offset // compaction has removed records below it
	Generation uint64        // changes with each pass of compaction
	Applied    Position
}

// Source is the partition. Its methods are called from many goroutines.
type Source interface {
	View() View
	// Holds reports whether the log has an entry, or has trimmed it.
	Holds(Position) (bool, error)
	// ReadLocal advances a chunk by one read of the local log.
	ReadLocal(context.Context, *Chunk) error
	// ReadArchived advances a chunk by at most ChunkEntries offsets from the object store.
	ReadArchived(context.Context, *Chunk) error
	// CheckSpace returns an error unless so many bytes may be written.
	CheckSpace(bytes int64) error
	// Corrupt is told of a file that is discarded.
	Corrupt(path string, err error)
}

// Index is the index of one replica. It has no goroutines, and keeps no files open. Its owner runs Update and Maintain,
// each from one goroutine at a time.
type Index struct {
	fs     vfs.FS
	dir    string
	source Source
	pool   *Pool

	writing slots         // held to change mem; taken before mu
	found   []*run        // the files that load has read and not yet accepted; writing guards it
	awaited atomic.Uint64 // the entry that load waits for; 0: none

	mu sync.Mutex
	contents
}

// contents is copied to make a snapshot.
type contents struct {
	loaded, closed bool
	spans          []span // ascending, disjoint and below mem.from; there may be holes
	mem            memtable
}

// span is the part of a run that is in use. A rebuild replaces a run from the front.
type span struct {
	*run
	from record.Offset
}

// New returns the index in a directory of its own, which need not exist. It does no I/O.
func New(fs vfs.FS, dir string, source Source, pool *Pool) *Index {
	pool.indexes.Add(1)
	return &Index{fs: fs, dir: dir, source: source, pool: pool, writing: make(slots, 1)}
}

// Close gives the memory back. Update and Maintain must have returned. Later lookups fail with ErrBuilding.
func (x *Index) Close() {
	x.change(func(c *contents) { *c = contents{closed: true} })
	x.pool.indexes.Add(-1)
}

func (x *Index) snapshot() contents {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.contents
}

func (x *Index) change(f func(*contents)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.closed {
		before := x.mem.memory()
		f(&x.contents)
		x.pool.used.Add(x.mem.memory() - before)
	}
}

// insert adds a run, and returns the runs that it replaces. What these have before r.From is below the log start.
func (c *contents) insert(r *run) (replaced []*run) {
	var before, after []span
	for _, s := range c.spans {
		switch {
		case s.To <= r.From:
			before = append(before, s)
		case s.To <= r.To:
			replaced = append(replaced, s.run)
		default:
			after = append(after, span{s.run, max(s.from, r.To)})
		}
	}
	c.spans = slices.Concat(before, []span{{r, r.From}}, after)
	return replaced
}

// hole returns the first range from start up to the memtable that no run covers.
func (c *contents) hole(start record.Offset) (from, to record.Offset, found bool) {
	for _, s := range c.spans {
		if s.from > start {
			return start, s.from, true
		}
		start = max(start, s.To)
	}
	return start, c.mem.from, start < c.mem.from
}

// Status describes an index.
type Status struct {
	Ready                  bool          // it has reached the high watermark once, and has no holes
	Next                   record.Offset // the first offset that it does not cover
	MemoryBytes, DiskBytes int64
	Files                  int
}

// Status does no I/O.
func (x *Index) Status() Status {
	v, c := x.source.View(), x.snapshot()
	st := Status{Ready: c.mem.caughtUp, Next: c.mem.next, MemoryBytes: c.mem.memory(), Files: len(c.spans)}
	if max(c.mem.next, v.Start) < v.Local { // the next Update makes this a hole
		st.Ready = false
	}
	if from, _, found := c.hole(v.Start); found {
		st.Ready, st.Next = false, from
	}
	for _, s := range c.spans {
		st.MemoryBytes += int64(cap(s.fences)) * entryBytes
		st.DiskBytes += s.size()
	}
	return st
}
