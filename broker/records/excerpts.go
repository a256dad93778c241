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

// readExcerpt serves a fetch of one partition that has more records than the caller wants. It returns false if the
// partition has to be read as usual.
func (f *fetch) readExcerpt(i int, room *room) (done bool) {
	p, out, x := &f.req.Partitions[i], &f.results[i], &f.log.excerpts
	end := p.Offset + record.Offset(p.MaxRecords)
	few := p.MaxRecords > 0 && p.MaxRecords <= excerptRecordsMax && end < out.End(f.req.Isolation)
	if !few || len(f.parts) > 1 || p.Offset < out.LogStart || f.log.diskLimitsReads() {
		return false
	}
	cache := x.open(f.parts[i].replica)
	defer x.close(cache)
	maxBytes := min(room.left, cmp.Or(max(p.MaxBytes, 0), room.left))
	res := readRange(f.parts[i].replica, &cache.Cache, p.Offset, end, maxBytes)
	if len(res.Batches) == 0 {
		return false
	}
	out.Read = res
	room.take(res.Bytes)
	return true
}

// readRange reads the records between two offsets, until it meets a gap or a transaction, or the result is full.
func readRange(log positions.Log, cache *positions.Cache, from, to record.Offset, maxBytes int) record.Read {
	res := record.Read{Next: from}
	for more := true; more && res.Next < to; {
		e := cache.At(res.Next)
		if e == nil && cache.Budget.HasSpare() {
			e, more = scanRange(log, &res, to, maxBytes)
			if e != nil && res.Next >= e.To { // nothing is left for later
				continue
			}
			cache.Add(e)
		}
		batch, next, err := e.Read(log, res.Next, to, maxBytes-res.Bytes)
		if err == nil && more {
			more = res.Add(batch, next, to, maxBytes)
		}
		if errors.Is(err, positions.ErrMoved) || e != nil && res.Next >= e.To {
			cache.Remove(e.From, e.To)
		}
		more = more && err == nil
	}
	return res
}

// scanRange adds the batches around res.Next that are wanted whole, and notes the positions of the later records. more
// is false if the result is full.
func scanRange(log positions.Log, res *record.Read, to record.Offset, maxBytes int) (_ *positions.Extent, more bool) {
	more = true
	e := positions.Scan(log, res.Next, func(batch []byte, h record.Header) bool {
		if h.Attributes.IsTransactional() {
			return false
		}
		if more && h.BaseOffset == res.Next && h.Next() <= to && h.Count > 0 {
			more = res.Add(bytes.Clone(batch), h.Next(), to, maxBytes)
		}
		return h.Next() > res.Next
	}, func(r *record.Record) bool { return r.Offset >= res.Next })
	return e, more
}
