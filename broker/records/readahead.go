package records

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/partition"
)

const (
	// aheadMinBytes is the smallest read that is followed by a read-ahead.
	aheadMinBytes = 128 << 10
	// aheadBytesMax bounds the results that no fetch has taken yet.
	aheadBytesMax = 32 << 20
	// aheadFor is how long a result waits for its fetch.
	aheadFor = time.Second
)

// aheadKey identifies the fetch that a read-ahead is for.
type aheadKey struct {
	replica *partition.Replica
	req     partition.ReadRequest
}

// readAhead reads and verifies a lagging consumer's next batches while the consumer processes its last response. A
// Kafka consumer has one fetch in flight per broker, so otherwise the two would take turns.
//
// A result has committed batches in memory of its own, so later changes to the files do not affect it. close waits for
// the goroutines.
type readAhead struct {
	running sync.WaitGroup
	limit   int // replaces aheadBytesMax unless it is 0

	mu     sync.Mutex
	reads  map[aheadKey]*aheadRead
	bytes  int // the sum of the reads' MaxBytes
	closed bool
}

// aheadRead belongs to whoever removes it from readAhead.reads.
type aheadRead struct {
	ended  chan struct{} // closed when res is set
	res    partition.ReadResult
	expiry *time.Timer
}

// start runs read in the background, if there is room. A read that fails returns no batches.
func (a *readAhead) start(key aheadKey, read func() partition.ReadResult) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed || a.reads[key] != nil || a.bytes+key.req.MaxBytes > cmp.Or(a.limit, aheadBytesMax) {
		return
	}
	if a.reads == nil {
		a.reads = map[aheadKey]*aheadRead{}
	}
	r := &aheadRead{ended: make(chan struct{})}
	a.reads[key] = r
	a.bytes += key.req.MaxBytes
	a.running.Go(func() { a.finish(key, r, read()) })
}

func (a *readAhead) finish(key aheadKey, r *aheadRead, res partition.ReadResult) {
	a.mu.Lock()
	defer a.mu.Unlock()
	defer close(r.ended)
	r.res = res
	switch {
	case a.reads[key] != r: // a fetch is waiting for it, or the log has closed
	case res.Bytes > key.req.MaxBytes: // one oversized batch, for which no room was reserved
		a.removeLocked(key)
	default:
		r.expiry = time.AfterFunc(aheadFor, func() { a.remove(key) })
	}
}

// take waits for the read-ahead of a fetch. It returns no batches if there is none.
func (a *readAhead) take(key aheadKey) partition.ReadResult {
	r := a.remove(key)
	if r == nil {
		return partition.ReadResult{}
	}
	<-r.ended
	return r.res
}

// remove returns nil if there is no such read. The garbage collector frees a result that nobody releases.
func (a *readAhead) remove(key aheadKey) *aheadRead {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.removeLocked(key)
}

func (a *readAhead) removeLocked(key aheadKey) *aheadRead {
	r := a.reads[key]
	if r == nil {
		return nil
	}
	delete(a.reads, key)
	a.bytes -= key.req.MaxBytes
	if r.expiry != nil {
		r.expiry.Stop()
	}
	return r
}

func (a *readAhead) close() {
	defer a.running.Wait()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
	for key := range a.reads {
		a.removeLocked(key)
	}
}

// read reads the replica with read-ahead. The next read starts when the result is released, so that it does not
// compete with sending the response.
func (p *partitionRead) read(ctx context.Context, req partition.ReadRequest) (partition.ReadResult, error) {
	r, read := p.replica, p.replica.Read
	if p.local {
		read = r.ReadLocal
	}
	if p.excerpts != nil {
		if excerpt, ok := p.excerpts.read(r, req, p.records); ok {
			return partition.ReadResult{Read: excerpt, Offsets: p.out.Offsets, LeaderEpoch: p.out.LeaderEpoch}, nil
		}
	}
	res := p.ahead.take(aheadKey{r, req})
	if len(res.Batches) == 0 || !refresh(r, p.local, req, &res) {
		var err error
		if res, err = read(ctx, req); err != nil {
			return res, err
		}
	}
	if release := res.Release; !p.clipped && worthReadingAhead(req, res) {
		next := aheadKey{r, req}
		next.req.Offset = res.Next
		res.Release = func() {
			release()
			if p.diskLimits != nil && p.diskLimits() {
				return
			}
			p.ahead.start(next, func() (res partition.ReadResult) {
				_ = p.panics.Run(panics.Background, "read", func() {
					if got, err := read(context.Background(), next.req); err == nil { // the fetch reports errors
						res = got
					}
				})
				return res
			})
		}
	}
	return res, nil
}

// refresh updates the offsets of an earlier result, and reports whether the replica may still serve it.
func refresh(r *partition.Replica, local bool, req partition.ReadRequest, res *partition.ReadResult) bool {
	term, err := readableTerm(r, local)
	res.Offsets = r.Offsets()
	return err == nil && int32(term) == res.LeaderEpoch && req.Offset >= res.LogStart
}

// worthReadingAhead reports whether a read was large and came from a file or a cache with room, and more records follow
// than it returned.
func worthReadingAhead(req partition.ReadRequest, res partition.ReadResult) bool {
	return res.Release != nil && !res.Crowded && res.Bytes >= aheadMinBytes && res.Bytes <= req.MaxBytes &&
		res.End(req.Isolation)-res.Next > res.Next-req.Offset
}
