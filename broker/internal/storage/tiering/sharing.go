package tiering

import (
	"context"
	"io"
	"sync"

	"github.com/flotilla-log/flotilla/partition"
)

// The partitions that are being read share the cache. A chunk that is evicted before its reader comes back for it has
// been downloaded in vain, so each partition uses only its share:
//
//  1. With a large share, it reads ahead in runs of several chunks (ahead.go). The runs shrink with the share.
//  2. With less than runsShare chunks, it keeps only the chunks that it is reading.
//  3. With too little for those, each read downloads just its own bytes. So many partitions are read side by side
//     that their requests overlap without read-ahead.

const (
	// recentReads is how many of the last reads say which partitions are being read.
	recentReads = 256
	// runsShare is the runs that a share must hold: those that are read ahead, and as many that have been read since.
	runsShare = 2 * (runsAhead + 2)
)

// readers counts the partitions among the recent reads.
type readers struct {
	mu     sync.Mutex
	recent [recentReads]partitionID // a ring
	reads  int
	counts map[partitionID]int
}

func (r *readers) note(id partitionID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counts == nil {
		r.counts = map[partitionID]int{}
	}
	slot := &r.recent[r.reads%recentReads]
	if r.reads >= recentReads {
		r.counts[*slot]--
		if r.counts[*slot] == 0 {
			delete(r.counts, *slot)
		}
	}
	*slot = id
	r.counts[id]++
	r.reads++
}

// count is at least 1.
func (r *readers) count() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return int64(max(len(r.counts), 1))
}

// runChunks is the number of chunks in a run, or 0 if there is no room to read ahead.
func (s *Service) runChunks() int64 {
	partitions := s.readers.count()
	chunks := min(s.cache.limit/partitions/chunkBytes/runsShare, runChunksMax)
	if partitions == 1 {
		return max(chunks, 1)
	}
	return chunks
}

var _ partition.RemoteSpans = (*objectReader)(nil)

// BypassesCache allows for the chunks of two reads, because the cache keeps those that have been read, too.
func (r *objectReader) BypassesCache(maxBytes int) bool {
	s := r.s
	s.readers.note(r.remote.id)
	partitions := s.readers.count()
	needed := 2*int64(min(maxBytes, chunkBytes)) + chunkBytes
	return partitions > 1 && needed > s.cache.limit/partitions
}

// ReadSpan leaves out the first chunks if the cache has them, as it does when a replay has only just begun.
func (r *objectReader) ReadSpan(pos, end int64) (_ io.ReaderAt, release func(), _ error) {
	for pos < end && r.s.cache.has(key{r.name, pos / chunkBytes}) {
		pos = min((pos/chunkBytes+1)*chunkBytes, end)
	}
	span := &spanReader{others: &r.chunkReader, pos: pos}
	release = func() {}
	if end-pos <= chunkBytes {
		buffer := chunkBuffers.Get().(*[chunkBytes]byte)
		span.data, release = buffer[:end-pos], func() { chunkBuffers.Put(buffer) }
	} else {
		span.data = make([]byte, end-pos)
	}
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	defer context.AfterFunc(r.s.ctx, cancel)()
	d := r.s.download(r.name, pos, end)
	d.ctx = ctx
	defer d.close()
	if err := d.fill(span.data); err != nil {
		release()
		return nil, nil, err
	}
	return span, release, nil
}

// spanReader has some bytes of an object, and reads the others through the cache.
type spanReader struct {
	others io.ReaderAt
	pos    int64
	data   []byte
}

func (r *spanReader) ReadAt(p []byte, pos int64) (n int, err error) {
	if before := min(r.pos-pos, int64(len(p))); before > 0 {
		n, err = r.others.ReadAt(p[:before], pos)
		if err != nil {
			return n, err
		}
	}
	if within := pos + int64(n) - r.pos; within >= 0 && within < int64(len(r.data)) {
		n += copy(p[n:], r.data[within:])
	}
	rest, err := r.others.ReadAt(p[n:], pos+int64(n))
	return n + rest, err
}
