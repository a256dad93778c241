package tiering

import (
	"io"
	"sync"

	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// The partitions that are being read share the cache. A chunk that is evicted before its reader comes back for it has
// been downloaded in vain, so each partition uses only its share:
//
//  1. With a large share, it reads ahead in runs of several chunks (ahead.go). The runs shrink with the share.
//  2. With less than aheadShare chunks, it keeps only the chunks that it is reading.
//  3. With too little for those, each read downloads just its own bytes: a span. So many partitions are read side by
//     side that their requests overlap without read-ahead. Spans are cached too, for readers that use only a part of a
//     read, and for other readers of the same data.

const (
	// A partition shares the cache with those that were read during its last ownReads reads, within recentReads in all.
	ownReads, recentReads = 4, 256
	// runsShare is the runs that a share must hold: those that are read ahead, and as many that have been read since.
	// With aheadShare chunks, runs of one chunk still fit.
	runsShare, aheadShare = 2 * (runsAhead + 2), 2 * (runsAhead + 1)
)

// readers has the partitions of the recent reads.
type readers struct {
	mu     sync.Mutex
	recent [recentReads]partitionID // a ring
	reads  int
	seen   map[partitionID]bool // only note uses it
}

// note records a read, and returns the number of other partitions with which it shares the cache.
func (r *readers) note(id partitionID) (others int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.seen == nil {
		r.seen = map[partitionID]bool{}
	}
	clear(r.seen)
	for i, own := r.reads-1, 0; i >= max(r.reads-recentReads, 0) && own < ownReads; i-- {
		if earlier := r.recent[i%recentReads]; earlier == id {
			own++
		} else {
			r.seen[earlier] = true
		}
	}
	r.recent[r.reads%recentReads] = id
	r.reads++
	return int64(len(r.seen))
}

// runChunks is the number of chunks in a run, or 0 if there is no room to read ahead.
func (r *chunkReader) runChunks() int64 {
	share := r.s.cache.limit / (r.others + 1) / chunkBytes
	if r.others > 0 && share < aheadShare {
		return 0
	}
	return min(max(share/runsShare, 1), runChunksMax)
}

var _ partition.RemoteSpans = (*objectReader)(nil)

// Crowded allows for the chunks of two reads, because the cache keeps those that have been read, too.
func (r *objectReader) Crowded(maxBytes int) bool {
	r.others = r.s.readers.note(r.remote.id)
	needed := 2*int64(min(maxBytes, chunkBytes)) + chunkBytes
	return r.others > 0 && needed > r.s.cache.limit/(r.others+1)
}

// ReadSpan uses the chunks if the cache has them all, as it does when a replay has only just begun.
func (r *objectReader) ReadSpan(want partition.RemoteSpan) (io.ReaderAt, record.Offset, func(), error) {
	s := r.s
	if s.cache.hasChunks(r.name, want.Pos/chunkBytes, (want.End-1)/chunkBytes) {
		return &r.chunkReader, want.Next, func() {}, nil
	}
	span := s.cache.spanAt(r.name, want)
	it, err := s.cache.get(r.ctx, key{r.name, spanItem, span}, span.End-span.Pos, func(it *item) {
		s.loadRange([]*item{it}, span.Pos, span.End)
	})
	if err != nil {
		return nil, 0, nil, err
	}
	defer s.cache.release(it)
	return &spanReader{others: &r.chunkReader, pos: span.Pos, data: it.data}, span.Next, s.cache.lend(it), nil
}

// spanReader has some bytes of an object, and reads the others through the cache.
type spanReader struct {
	others io.ReaderAt
	pos    int64
	data   []byte
}

func (r *spanReader) ReadAt(p []byte, pos int64) (n int, err error) {
	if within := pos - r.pos; within >= 0 && within < int64(len(r.data)) {
		n = copy(p, r.data[within:])
	}
	rest, err := r.others.ReadAt(p[n:], pos+int64(n))
	return n + rest, err
}
