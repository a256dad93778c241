package queue

import (
	"bytes"
	"cmp"
	"context"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Delayed messages come due in another order than that of the log, so to read a batch for each would read every batch
// many times. When the first message of a part of the log is due, the leader reads that part once, and notes where its
// other delayed records are in the segment. It then reads each of them by itself.
//
// The invariants:
//
//  1. Positions are a cache. They are not replicated, and after any miss or failure the batch is read as usual.
//  2. A record is used only if its checksum is that of the bytes in the verified batch, so compaction may move it.
//  3. Only open messages are looked up. Those were visible when they were opened, so transactions do not matter.
//  4. Positions take only memory that the MemoryPool can spare, and up to positionsMax in each partition.
//
// Records in compressed batches and in the object store have no positions.

const (
	// positionsMax is in bytes.
	positionsMax = 64 << 20
	// These are heap bytes.
	positionCharge, extentCharge = 24, 96
)

// positioned is the part of a log that reads single records. Records need not implement it.
type positioned interface {
	ScanAround(offset record.Offset, visit func(batch []byte, position int64)) bool
	ReadPosition(offset record.Offset, position int64, b []byte) bool
}

var _ positioned = (*partition.Replica)(nil)

// recordPosition is where a delayed record is in its segment.
type recordPosition struct {
	delta, at, size, sum uint32 // delta is the offset, from that of the extent
	timestamp            int64
}

// extent has the positions of the delayed records between two offsets.
type extent struct {
	from, to record.Offset
	list     []recordPosition // by offset; immutable
	since    int64            // when the message was due for which the extent was read, Unix ms
	left     int              // the records that are due later, and have not been read; positions.mu guards it
}

func (e *extent) bytes() int64 { return extentCharge + int64(cap(e.list))*positionCharge }

// positions are the extents of a partition. The lock is taken after a desk's, and before the account's.
type positions struct {
	account *Account // may be nil

	mu      sync.Mutex
	extents []*extent // by offset; they do not overlap
	bytes   int64
}

// collectDelayed is finder.collect for one open message that has waited for its due time.
func (ps *positions) collectDelayed(
	ctx context.Context, log Records, f *finder, settings *Settings, offset record.Offset,
) (found []record.Record, gone []record.Offset, err error) {
	if direct, ok := log.(positioned); ok && offset >= log.Offsets().LogStart {
		e := ps.extentOf(offset)
		if e == nil && !f.has(offset) && ps.account.hasSpare() {
			e = scanExtent(direct, f, settings, offset)
			ps.add(e, log.Offsets().LogStart)
		}
		if r, ok := ps.read(direct, e, settings, offset); ok {
			return []record.Record{r}, nil, nil
		}
	}
	return f.collect(ctx, log, []record.Offset{offset}, 1, 1)
}

// scanExtent reads the part of the log around an offset, and gives the finder the batch with that offset. It returns
// nil if no other record there is due later.
func scanExtent(log positioned, f *finder, settings *Settings, offset record.Offset) *extent {
	e := &extent{from: -1, since: math.MaxInt64}
	var dues []int64
	scanned := log.ScanAround(offset, func(batch []byte, at int64) {
		h, _ := record.ParseHeader(batch) // the log has accepted it
		if e.from < 0 {
			e.from = h.BaseOffset
		}
		e.to = h.Next()
		if h.BaseOffset <= offset && offset < h.Next() && !h.Attributes.IsControl() {
			f.open(bytes.Clone(batch), h)
		}
		if h.Attributes.IsControl() || h.Attributes.Compression() != record.None {
			return
		}
		_ = record.WalkEncoded(batch, func(r *record.Record, from, to int) { // the finder reports a bad record
			due := settings.due(r)
			if due <= 0 {
				return
			}
			if r.Offset == offset {
				e.since = due
			}
			dues = append(dues, due)
			e.list = append(e.list, recordPosition{delta: uint32(r.Offset - e.from), at: uint32(at) + uint32(from),
				size: uint32(to - from), sum: crc32.ChecksumIEEE(batch[from:to]), timestamp: r.Timestamp})
		})
	})
	for _, due := range dues {
		if due > e.since {
			e.left++
		}
	}
	if !scanned || e.left == 0 || e.to-e.from > math.MaxUint32 {
		return nil
	}
	e.list = slices.Clone(e.list)
	return e
}

// read returns a record by its position in an extent, which may be nil.
func (ps *positions) read(log positioned, e *extent, settings *Settings, offset record.Offset) (record.Record, bool) {
	if e == nil {
		return record.Record{}, false
	}
	i, listed := slices.BinarySearchFunc(e.list, uint32(offset-e.from),
		func(p recordPosition, delta uint32) int { return cmp.Compare(p.delta, delta) })
	if !listed {
		return record.Record{}, false
	}
	p := e.list[i]
	b := make([]byte, p.size)
	intact := log.ReadPosition(offset, int64(p.at), b) && crc32.ChecksumIEEE(b) == p.sum
	r, err := record.DecodeOne(b, offset, p.timestamp)
	intact = intact && err == nil
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if intact && settings.due(&r) > e.since {
		e.left--
	}
	if !intact || e.left <= 0 {
		ps.removeBetween(e.from, e.to)
	}
	return r, intact
}

// extentOf returns nil if no extent has an offset.
func (ps *positions) extentOf(offset record.Offset) *extent {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if i := ps.search(offset); i < len(ps.extents) && ps.extents[i].from <= offset {
		return ps.extents[i]
	}
	return nil
}

// search returns the index of the first extent that ends after an offset. The caller holds ps.mu.
func (ps *positions) search(offset record.Offset) int {
	i, _ := slices.BinarySearchFunc(ps.extents, offset+1,
		func(e *extent, end record.Offset) int { return cmp.Compare(e.to, end) })
	return i
}

// add keeps an extent, which may be nil. It evicts random ones to make room, because an extent whose messages were
// purged or have expired is never used up.
func (ps *positions) add(e *extent, logStart record.Offset) {
	if e == nil {
		return
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.removeBetween(0, logStart)
	ps.removeBetween(e.from, e.to)
	ps.extents = slices.Insert(ps.extents, ps.search(e.from), e)
	ps.charge(e.bytes())
	ps.evict()
}

// shed frees the memory that others have come to need.
func (ps *positions) shed() {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.evict()
}

// evict needs ps.mu.
func (ps *positions) evict() {
	for len(ps.extents) > 0 && (ps.bytes > positionsMax || !ps.account.hasSpare()) {
		e := ps.extents[rand.IntN(len(ps.extents))]
		ps.removeBetween(e.from, e.to)
	}
}

// removeBetween removes the extents that have any offset in a range. The caller holds ps.mu.
func (ps *positions) removeBetween(from, to record.Offset) {
	first := ps.search(from)
	last := first
	for ; last < len(ps.extents) && ps.extents[last].from < to; last++ {
		ps.charge(-ps.extents[last].bytes())
	}
	ps.extents = slices.Delete(ps.extents, first, last)
}

func (ps *positions) charge(bytes int64) {
	ps.bytes += bytes
	ps.account.Add(bytes)
}

// hasSpare reports whether the pool is less than half full, and the tenant is under no pressure.
func (a *Account) hasSpare() bool {
	return a == nil || a.pool.used.Load() < a.pool.limit/2 && a.Pressure() == WithinShare
}
