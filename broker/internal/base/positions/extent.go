// Package positions reads a few records of a batch without the rest of it.
//
// A log returns whole batches. A reader that takes messages in another order than that of the log, or only a few at a
// time, would read each batch many times. Such a reader scans that part of the log once, and keeps an Extent: where its
// records are in the segment. It then reads only their bytes.
//
// The invariants:
//
//  1. Positions are a cache. They are not replicated, and after any miss or failure the batch is read as usual.
//  2. A record is used only if it and the header of its batch have the checksum of the bytes that the scan has
//     verified, so compaction may move them.
//  3. An Extent knows nothing of transactions. The caller asks only for records that are visible.
//  4. A Cache takes only memory that its Budget can spare.
//
// Records in compressed batches and in the object store have no positions.
package positions

import (
	"cmp"
	"errors"
	"hash/crc32"
	"math"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Log is the part of a partition that reads by position.
type Log interface {
	ScanAround(offset record.Offset, visit func(batch []byte, position int64)) bool
	ReadPosition(offset record.Offset, position int64, b []byte) bool
}

var (
	// ErrUnlisted means that an Extent has no position for a record.
	ErrUnlisted = errors.New("the record has no position")
	// ErrMoved means that the positions of an Extent no longer hold, so the caller should remove it.
	ErrMoved = errors.New("the record is no longer at its position")
)

// position is where a record is in its segment.
type position struct {
	delta    uint32 // the offset, from that of the extent
	batch    uint32 // the position of its batch
	at, size uint32
	sum      uint32 // of the batch's header, followed by the record
}

// Extent has the positions of some records between two offsets. It is safe for concurrent use.
type Extent struct {
	From, To record.Offset
	// Note is for the caller, who sets it before the Extent is added to a Cache.
	Note any

	list []position // by offset; immutable
	// The header of the last batch is kept, because that batch is the only one that can be large.
	lastAt     uint32
	lastHeader [record.HeaderSize]byte
}

// Scan reads the batches that share an interval of the log's index with an offset. It calls visit with each, and unless
// that returns false, listed with each of its records. Both arguments are valid only during the call. The result is nil
// if the local segments could not be read there.
func Scan(
	log Log, offset record.Offset, visit func(batch []byte, h record.Header) bool, listed func(*record.Record) bool,
) *Extent {
	e := &Extent{From: -1}
	scanned := log.ScanAround(offset, func(batch []byte, at int64) {
		h, _ := record.ParseHeader(batch) // the log has accepted it
		if e.From < 0 {
			e.From = h.BaseOffset
		}
		e.To = h.Next()
		if h.Attributes.IsControl() {
			return
		}
		wanted := visit(batch, h)
		if wanted && h.Attributes.Compression() == record.None {
			e.addBatch(batch, uint32(at), listed)
		}
	})
	if !scanned || offset < e.From || offset >= e.To || e.To-e.From > math.MaxUint32 {
		return nil
	}
	e.list = slices.Clone(e.list)
	return e
}

// addBatch ignores a record that does not parse. The usual read reports it.
func (e *Extent) addBatch(batch []byte, at uint32, listed func(*record.Record) bool) {
	e.lastAt, e.lastHeader = at, [record.HeaderSize]byte(batch)
	headerSum := crc32.ChecksumIEEE(batch[:record.HeaderSize])
	_ = record.WalkEncoded(batch, func(r *record.Record, from, to int) {
		if listed(r) {
			e.list = append(e.list, position{delta: uint32(r.Offset - e.From), batch: at, at: at + uint32(from),
				size: uint32(to - from), sum: crc32.Update(headerSum, crc32.IEEETable, batch[from:to])})
		}
	})
}

// Read returns a batch with the record at from and those that follow it in the stored batch. It ends before to, before
// a record without a position, and before it would exceed bytesMax with a second record. e may be nil.
func (e *Extent) Read(log Log, from, to record.Offset, bytesMax int) (batch []byte, next record.Offset, _ error) {
	run := e.run(from, to, bytesMax)
	if len(run) == 0 {
		return nil, from, ErrUnlisted
	}
	first, last := run[0], run[len(run)-1]
	batch = make([]byte, record.HeaderSize+last.at+last.size-first.at)
	header, records := batch[:record.HeaderSize], batch[record.HeaderSize:]
	if first.batch == e.lastAt {
		copy(header, e.lastHeader[:])
	} else if !log.ReadPosition(from, int64(first.batch), header) {
		return nil, from, ErrMoved
	}
	if !log.ReadPosition(from, int64(first.at), records) {
		return nil, from, ErrMoved
	}
	headerSum := crc32.ChecksumIEEE(header)
	for _, p := range run {
		if crc32.Update(headerSum, crc32.IEEETable, records[p.at-first.at:][:p.size]) != p.sum {
			return nil, from, ErrMoved
		}
	}
	next = from + record.Offset(len(run))
	record.SealExcerpt(batch, len(run), next)
	return batch, next, nil
}

// run returns the positions that Read reads.
func (e *Extent) run(from, to record.Offset, bytesMax int) []position {
	if e == nil || from < e.From || from >= min(to, e.To) {
		return nil
	}
	i, listed := slices.BinarySearchFunc(e.list, uint32(from-e.From),
		func(p position, delta uint32) int { return cmp.Compare(p.delta, delta) })
	if !listed {
		return nil
	}
	rest := e.list[i:]
	first, n := rest[0], 1
	for ; n < len(rest) && from+record.Offset(n) < to; n++ {
		p := rest[n]
		follows := p.batch == first.batch && p.delta == first.delta+uint32(n)
		if !follows || record.HeaderSize+int(p.at+p.size-first.at) > bytesMax {
			break
		}
	}
	return rest[:n]
}
