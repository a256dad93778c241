package records

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/positions"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A client that works off a backlog with a small limit on records, such as Kinesis's Limit, would have each batch read
// and sent between brokers once for every few records. So the leader returns only the records that were asked for.

const (
	// excerptRecordsMax is the largest limit on records that is worth it.
	excerptRecordsMax = 500
	// excerptsFor is how long the positions of a partition are kept. Not every client comes back for them.
	excerptsFor = time.Minute
	// The positions of all partitions may take 1/excerptsShare of the memory for read-ahead, and those of one partition
	// partitionPositionsMax bytes.
	excerptsShare, partitionPositionsMax = 4, 1 << 20
)

// excerpts has the positions of the records that such clients will ask for next. It is the positions.Budget of all.
type excerpts struct {
	aheadBytes int // Config.ReadAheadBytes
	used       atomic.Int64

	mu sync.Mutex
	of map[*partition.Replica]*partitionPositions
}

type partitionPositions struct {
	positions.Cache
	users  int // excerpts.mu guards it
	expiry *time.Timer
}

func (x *excerpts) limit() int64 { return int64(cmp.Or(x.aheadBytes, aheadBytesMax) / excerptsShare) }

func (x *excerpts) Add(bytes int64) { x.used.Add(bytes) }

func (x *excerpts) HasSpare() bool { return x.used.Load() < x.limit() }

// open returns the positions of a replica, which the caller closes.
func (x *excerpts) open(r *partition.Replica) *partitionPositions {
	x.mu.Lock()
	defer x.mu.Unlock()
	p := x.of[r]
	if p == nil {
		p = &partitionPositions{Cache: positions.Cache{Budget: x, BytesMax: partitionPositionsMax}}
		p.expiry = time.AfterFunc(excerptsFor, func() { x.expire(r, p) })
		if x.of == nil {
			x.of = map[*partition.Replica]*partitionPositions{}
		}
		x.of[r] = p
	}
	p.users++
	return p
}

func (x *excerpts) close(p *partitionPositions) {
	x.mu.Lock()
	defer x.mu.Unlock()
	p.users--
}

func (x *excerpts) expire(r *partition.Replica, p *partitionPositions) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if p.users > 0 {
		p.expiry.Reset(time.Second)
		return
	}
	delete(x.of, r)
	p.Remove(0, math.MaxInt64)
}

// wantsExcerpt reports whether a fetch is of one partition, which has more records than the caller wants.
func (f *fetch) wantsExcerpt() bool {
	p, out := &f.req.Partitions[0], &f.results[0]
	if len(f.parts) > 1 || p.MaxRecords <= 0 || p.MaxRecords > excerptRecordsMax {
		return false
	}
	backlog := p.Offset >= out.LogStart && p.Offset+record.Offset(p.MaxRecords) < out.End(f.req.Isolation)
	return backlog && !f.log.diskLimitsReads()
}

// read returns so many records of a replica, or as many as fit. ok is false if they have to be read as usual.
func (x *excerpts) read(r *partition.Replica, req partition.ReadRequest, records int) (_ record.Read, ok bool) {
	cache := x.open(r)
	defer x.close(cache)
	return readRange(r, &cache.Cache, req.Offset, req.Offset+record.Offset(records), req.MaxBytes)
}

// readRange reads the records between two offsets, or as many as fit. ok is false if it meets a gap, a transaction or
// a part of a compressed batch, because a client may take a short page for the end of the log.
func readRange(
	log positions.Log, cache *positions.Cache, from, to record.Offset, maxBytes int,
) (_ record.Read, ok bool) {
	res := record.Read{Next: from}
	for more := true; more && res.Next < to; {
		e := cache.At(res.Next)
		if e == nil && cache.Budget.HasSpare() {
			e, more = scanRange(log, &res, to, maxBytes)
			if e != nil && res.Next < e.To {
				cache.Add(e)
			}
			if !more || res.Next == to || e != nil && res.Next >= e.To {
				continue
			}
		}
		batch, next, err := e.Read(log, res.Next, to, maxBytes-res.Bytes)
		if errors.Is(err, positions.ErrMoved) {
			cache.Remove(e.From, e.To)
		}
		if err != nil {
			return record.Read{}, false
		}
		more = res.Add(batch, next, to, maxBytes)
		if res.Next >= e.To {
			cache.Remove(e.From, e.To)
		}
	}
	return res, true
}

// scanRange adds the batches around res.Next that are wanted whole, and notes the positions of the later records. more
// is false if the result is full.
func scanRange(log positions.Log, res *record.Read, to record.Offset, maxBytes int) (_ *positions.Extent, more bool) {
	more = true
	e := positions.Scan(log, res.Next, func(batch []byte, h record.Header) bool {
		if h.Attributes.IsTransactional() {
			return false
		}
		gapless := h.BaseOffset+record.Offset(h.Count) == h.Next()
		if more && h.BaseOffset == res.Next && h.Next() <= to && gapless {
			more = res.Add(bytes.Clone(batch), h.Next(), to, maxBytes)
		}
		return h.Next() > res.Next
	}, func(r *record.Record) bool { return r.Offset >= res.Next })
	return e, more
}
