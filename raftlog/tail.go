package raftlog

import (
	"sort"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
)

// tailOverhead is what an entry in the cache costs besides its bytes.
const tailOverhead = 160

// tailEntry is a cached entry; after > before if it is an accepted batch.
type tailEntry struct {
	log           raft.Log
	before, after record.Offset
	sum           uint32 // CRC of log.Data as it was written; 0: not known
	// buffer holds the data of the entries from bufferFirst up to this one; see OwnBuffer. It may be nil.
	buffer      []byte
	bufferFirst uint64
}

func (e *tailEntry) cost() int64 {
	return tailOverhead + int64(len(e.log.Data)) + int64(len(e.log.Extensions))
}

// tailCache keeps the newest entries, without gaps, up to a number of bytes. Log.mu guards it.
type tailCache struct {
	limit   int64
	budget  *TailBudget // is told of bytes by resize
	bytes   int64
	entries []tailEntry // oldest first; those before head are gone
	head    int

	unneeded atomic.Uint64 // see Log.Unneeded; it needs no lock
	shared   atomic.Uint64 // see share
	recycle  func([]byte)  // Options.Recycle
}

func (t *tailCache) live() []tailEntry { return t.entries[t.head:] }

// add appends the entry after the newest one. One above the limit empties the cache: it is read from the page cache
// instead.
func (t *tailCache) add(e tailEntry) {
	cost := e.cost()
	if cost > t.limit {
		t.clear()
		return
	}
	for t.bytes+cost > t.limit || t.bytes > tailKept && t.entries[t.head].log.Index <= t.unneeded.Load() {
		t.dropOldest()
	}
	if t.head > 32 && t.head*2 > len(t.entries) {
		t.compact()
	}
	t.entries = append(t.entries, e)
	t.resize(t.bytes + cost)
}

// resize notes how many bytes are cached now.
func (t *tailCache) resize(bytes int64) {
	if more := max(bytes, tailKept) - max(t.bytes, tailKept); more != 0 {
		t.budget.used.Add(more)
	}
	t.bytes = bytes
}

// halve drops the older half of the bytes, as far as there are more than tailKept.
func (t *tailCache) halve() {
	if t.bytes <= tailKept {
		return
	}
	for keep := max(t.bytes/2, tailKept); t.bytes > keep; {
		t.dropOldest()
	}
	t.entries, t.head = append([]tailEntry(nil), t.live()...), 0 // the list itself is a large part of small entries
}

func (t *tailCache) dropOldest() {
	e := &t.entries[t.head]
	t.resize(t.bytes - e.cost())
	if t.mayRecycle(e) {
		t.recycle(e.buffer)
	}
	*e = tailEntry{} // let go of the bytes
	t.head++
}

func (t *tailCache) compact() {
	n := copy(t.entries, t.entries[t.head:])
	clear(t.entries[n:])
	t.entries, t.head = t.entries[:n], 0
}

func (t *tailCache) clear() {
	t.resize(0)
	t.entries, t.head = nil, 0
}

// get returns an entry, or nil if it is not cached.
func (t *tailCache) get(i Index) *tailEntry {
	live := t.live()
	if len(live) == 0 || i < Index(live[0].log.Index) || i > Index(live[len(live)-1].log.Index) {
		return nil
	}
	return &live[i-Index(live[0].log.Index)]
}

// truncate drops the entries above last.
func (t *tailCache) truncate(last Index) {
	for n := len(t.entries); n > t.head && Index(t.entries[n-1].log.Index) > last; n-- {
		t.resize(t.bytes - t.entries[n-1].cost())
		t.entries[n-1] = tailEntry{}
		t.entries = t.entries[:n-1]
	}
}

// dropUpTo drops the entries up to an index.
func (t *tailCache) dropUpTo(i Index) {
	for len(t.live()) > 0 && Index(t.live()[0].log.Index) <= i {
		t.dropOldest()
	}
}

// covers says whether every batch from an offset on is cached.
func (t *tailCache) covers(from record.Offset) bool {
	live := t.live()
	return len(live) > 0 && live[0].before <= from
}

// read collects accepted batches with offsets in [from, limit), at least one if there is one.
func (t *tailCache) read(from, limit record.Offset, maxBytes int) record.Read {
	live := t.live()
	c := collector{limit: limit, maxBytes: maxBytes, res: record.Read{Next: from}}
	live = live[sort.Search(len(live), func(k int) bool { return live[k].after > from }):]
	if n := countBatches(live, limit, maxBytes); n > 0 {
		c.res.Batches = make([][]byte, 0, n)
	}
	if len(live) > 0 {
		t.share(live[len(live)-1].log.Index)
	}
	for i := range live {
		e := &live[i]
		if e.after == e.before {
			continue
		}
		if _, more := c.take(e.log.Data, e.after); !more {
			break
		}
	}
	return c.result()
}

// countBatches estimates how many batches a read of the entries returns, so that their list is allocated once.
func countBatches(entries []tailEntry, limit record.Offset, maxBytes int) (n int) {
	for i := 0; i < len(entries) && entries[i].after <= limit && (n == 0 || maxBytes > 0); i++ {
		if e := &entries[i]; e.after > e.before {
			n++
			maxBytes -= len(e.log.Data)
		}
	}
	return n
}
