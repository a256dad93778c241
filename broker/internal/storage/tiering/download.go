package tiering

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/wake"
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
	d := s.download(first.name, first.chunk*chunkBytes, last.chunk*chunkBytes+last.size)
	s.load(run, func(it *item) error {
		if it.size == chunkBytes {
			it.data = chunkBuffers.Get().(*[chunkBytes]byte)[:]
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
}

func (r chunkReader) ReadAt(p []byte, pos int64) (n int, err error) {
	for n < len(p) {
		if pos >= r.size {
			return n, io.EOF
		}
		chunk, within := pos/chunkBytes, pos%chunkBytes
		if within == 0 && chunk > 0 { // a lookup rarely crosses into the next chunk; a consumer always does
			r.readAhead(chunk)
		}
		it, err := r.s.cache.get(r.ctx, key{r.name, chunk}, chunkSize(chunk, r.size), func(it *item) { r.s.loadChunks(it) })
		if err != nil {
			return n, err
		}
		copied := copy(p[n:], it.data[within:])
		r.s.cache.release(it)
		n, pos = n+copied, pos+int64(copied)
	}
	return n, nil
}

// readAhead starts to download the rest of a chunk's run, and the following runs.
func (r chunkReader) readAhead(from int64) {
	length := min(max(r.s.cache.limit/chunkBytes/8, 1), runChunksMax)
	for range 1 + runsAhead {
		to := (from/length + 1) * length
		r.s.loadChunks(r.s.cache.reserve(r.name, from, to, r.size)...)
		from = to
	}
}
