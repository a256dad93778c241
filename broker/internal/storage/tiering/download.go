package tiering

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/raftlog"
)

const (
	// runChunksMax is the most chunks in one request, and runsAhead how many requests precede a sequential reader.
	runChunksMax, runsAhead = 8, 2
	// attemptsMax failures in a row end a download or deletion. The pauses also pace clients that retry at once.
	attemptsMax = 4
	retryPause  = 25 * time.Millisecond
	// stallTimeout ends a request that has not delivered a chunk for so long.
	stallTimeout = 8 * time.Second
)

var errStalled = errors.New("the object store does not respond")

// download reads a range of an object. After a failure it continues with another request.
type download struct {
	ctx      context.Context
	store    objectstore.Store
	name     string
	pos, end int64

	body    io.ReadCloser
	request context.Context // nil between requests
	cancel  context.CancelCauseFunc
}

func (s *Service) download(name string, pos, end int64) *download {
	return &download{ctx: s.ctx, store: s.cfg.Store, name: name, pos: pos, end: end}
}

// fill reads the next len(p) bytes.
func (d *download) fill(p []byte) error {
	for failures := 0; len(p) > 0; {
		n := min(len(p), chunkBytes)
		err := d.attempt(p[:n])
		if err == nil {
			p, d.pos, failures = p[n:], d.pos+int64(n), 0
			continue
		}
		d.close()
		if failures++; failures == attemptsMax || d.ctx.Err() != nil {
			return err
		}
		wake.Pause(d.ctx, retryPause<<failures)
	}
	return nil
}

func (d *download) attempt(p []byte) error {
	if d.request == nil {
		d.request, d.cancel = context.WithCancelCause(d.ctx)
	}
	cancel := d.cancel
	defer time.AfterFunc(stallTimeout, func() { cancel(errStalled) }).Stop()
	err := d.read(p)
	if err != nil && d.request.Err() != nil {
		return context.Cause(d.request)
	}
	return err
}

func (d *download) read(p []byte) error {
	if d.body == nil {
		body, err := d.store.Get(d.request, d.name, d.pos, d.end-d.pos)
		if err != nil {
			return err
		}
		d.body = body
	}
	_, err := io.ReadFull(d.body, p)
	return err
}

func (d *download) close() {
	if d.body != nil {
		d.body.Close()
	}
	if d.request != nil {
		d.cancel(nil)
	}
	d.body, d.request = nil, nil
}

// directReader reads an object without the cache.
type directReader struct {
	s    *Service
	name string
}

func (r directReader) ReadAt(p []byte, pos int64) (int, error) {
	d := r.s.download(r.name, pos, pos+int64(len(p)))
	defer d.close()
	if err := d.fill(p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// tailReader reads the end of an object with one request, so that its footer and its index take one round trip.
type tailReader struct {
	directReader
	from, end int64
	tail      []byte // loaded by the first read, which follows the validation of the object's sizes
}

func newTailReader(r directReader, info raftlog.ObjectInfo) *tailReader {
	// An index takes at most 1/512 of its segment. The constant leaves room for the list of aborted transactions.
	length := info.SegmentBytes/512 + 16<<10
	return &tailReader{directReader: r, from: max(info.SegmentBytes, info.Size-length), end: info.Size}
}

func (r *tailReader) ReadAt(p []byte, pos int64) (int, error) {
	if pos < r.from || pos+int64(len(p)) > r.end {
		return r.directReader.ReadAt(p, pos)
	}
	if r.tail == nil {
		tail := make([]byte, r.end-r.from)
		if _, err := r.directReader.ReadAt(tail, r.from); err != nil {
			return 0, err
		}
		r.tail = tail
	}
	return copy(p, r.tail[pos-r.from:]), nil
}

// load fills items in the background, so that a reader that gives up finds them in the cache next time. The first
// error goes to the remaining items too.
func (s *Service) load(items []*item, fill func(*item) error, done func()) {
	run := func() {
		defer done()
		err := s.ctx.Err()
		for _, it := range items {
			if err == nil {
				err = s.cfg.Panics.Call(panics.Background, "download", func() error { return fill(it) })
			}
			s.cache.finish(it, err)
		}
	}
	if !s.spawn(run) {
		run() // fails at once
	}
}

// loadChunks downloads adjacent chunks with one request.
func (s *Service) loadChunks(run ...*item) {
	if len(run) == 0 {
		return
	}
	first, last := run[0], run[len(run)-1]
	s.loadRange(run, first.chunk*chunkBytes, last.chunk*chunkBytes+last.size)
}

// loadRange downloads the bytes between two positions into items, one after the other.
func (s *Service) loadRange(run []*item, pos, end int64) {
	d := s.download(run[0].name, pos, end)
	s.load(run, func(it *item) error {
		if it.pooled() {
			it.data = chunkBuffers.Get().(*[chunkBytes]byte)[:it.size]
		} else {
			it.data = make([]byte, it.size)
		}
		return d.fill(it.data)
	}, d.close)
}

// chunkReader reads an object's segment through the cache, for one call of a partition.
type chunkReader struct {
	ctx  context.Context
	s    *Service
	name string
	size int64
	// runsLeft is the part of the latest read-ahead that lies beyond the segment.
	runsLeft int
	others   int64 // the partitions with which it shares the cache
}

func (r *chunkReader) ReadAt(p []byte, pos int64) (n int, err error) {
	for n < len(p) {
		it, err := r.chunkAt(pos)
		if err != nil {
			return n, err
		}
		copied := copy(p[n:], it.data[pos%chunkBytes:])
		r.s.cache.release(it)
		n, pos = n+copied, pos+int64(copied)
	}
	return n, nil
}

// Lend returns the bytes from a position to the end of its chunk, without a copy. They do not change until giveBack.
func (r *chunkReader) Lend(pos int64) (data []byte, giveBack func(), err error) {
	it, err := r.chunkAt(pos)
	if err != nil {
		return nil, nil, err
	}
	defer r.s.cache.release(it)
	return it.data[pos%chunkBytes : it.size : it.size], r.s.cache.lend(it), nil
}

// chunkAt returns the chunk with a position, which the caller releases.
func (r *chunkReader) chunkAt(pos int64) (*item, error) {
	if pos >= r.size {
		return nil, io.EOF
	}
	chunk := pos / chunkBytes
	if pos%chunkBytes == 0 && chunk > 0 { // a lookup rarely crosses into the next chunk; a consumer always does
		r.runsLeft = r.s.loadRuns(r.name, r.size, chunk, r.runChunks(), 1+runsAhead)
	}
	k := key{name: r.name, chunk: chunk}
	return r.s.cache.get(r.ctx, k, chunkSize(chunk, r.size), func(it *item) { r.s.loadChunks(it) })
}
