package dispatch

import (
	"context"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	readBytes   = 256 << 10
	replayBytes = 32 << 10
	// recordBytes is the memory of a decoded record without its contents.
	recordBytes = 88
	// headerBytes and entryBytes are the same for a header, and for an entry with its copy in an outbox.
	headerBytes, entryBytes = 40, 192
)

// window is a decoded part of the log. An offset in it that no entry spans has no message: it was deleted, compacted
// or aborted, or is a transaction marker. A nil window is empty.
type window struct {
	from, to record.Offset
	entries  []pulsar.Entry
	sparse   bool // it covers only its entries: see scattered.go
	logStart record.Offset
	memory   int64
	users    atomic.Int32 // see Service.hold
}

func (w *window) covers(o record.Offset) bool {
	if w != nil && w.sparse {
		rest := w.after(o)
		return len(rest) > 0 && rest[0].ID == o
	}
	return w != nil && w.from <= o && o < w.to
}

// after returns the entries that end after o.
func (w *window) after(o record.Offset) []pulsar.Entry {
	return w.entries[sort.Search(len(w.entries), func(i int) bool { return w.entries[i].End() > o }):]
}

// entryAt returns the entry that spans o, or nil.
func (w *window) entryAt(o record.Offset) *pulsar.Entry {
	if w.covers(o) {
		if rest := w.after(o); len(rest) > 0 && rest[0].ID <= o {
			return &rest[0]
		}
	}
	return nil
}

// read returns a window that covers from, unless that is the end of the committed records.
func (l *leader) read(ctx context.Context, from record.Offset, maxBytes int) (*window, error) {
	offsets := l.log.Offsets()
	w := &window{from: from, to: max(from, offsets.LogStart), logStart: offsets.LogStart}
	if w.to >= offsets.Stable {
		return w, nil
	}
	l.log.NoteFetch(w.to)
	res, err := l.log.Read(ctx, partition.ReadRequest{Offset: w.to, MaxBytes: maxBytes, Isolation: record.ReadCommitted})
	if err == nil {
		err = w.fill(l.ledger, res.Read)
	}
	if err != nil {
		return nil, l.coded(err)
	}
	return w, nil
}

func (w *window) fill(ledger pulsar.Ledger, read record.Read) error {
	if len(read.Batches) == 0 {
		w.to = read.Next
		return nil
	}
	first, err := record.ParseHeader(read.Batches[0])
	if err != nil {
		return err
	}
	w.from, w.to = min(w.from, first.BaseOffset), read.Next
	batches, err := record.Visible(read.Batches, read.Aborted)
	if err != nil {
		return err
	}
	for _, batch := range batches {
		h, err := record.ParseHeader(batch)
		if err != nil {
			return err
		}
		if w.memory >= outboxBytes { // compressed batches have grown
			w.to = h.BaseOffset
			break
		}
		records, err := ledger.Decode(batch, max(pulsar.DecodedBytesMax, len(batch)))
		if err != nil {
			return err
		}
		w.memory += int64(sizeOf(records) + recordBytes*len(records))
		for i := range records {
			w.memory += int64(headerBytes * len(records[i].Headers))
		}
		for len(records) > 0 {
			e := pulsar.FirstEntry(records, h.Next())
			if len(e.Records) == 1 { // the rest of the batch is probably the same
				w.entries = slices.Grow(w.entries, len(records))
			}
			records = records[len(e.Records):]
			for len(e.Records) > 0 && e.Records[0].Offset < w.logStart {
				e.Records = e.Records[1:]
			}
			if len(e.Records) > 0 {
				w.entries = append(w.entries, e)
				w.memory += entryBytes
			}
		}
	}
	return nil
}

func sizeOf(records []record.Record) (n int) {
	for i := range records {
		r := &records[i]
		n += len(r.Key) + len(r.Value)
		for _, h := range r.Headers {
			n += len(h.Key) + len(h.Value)
		}
	}
	return n
}

// resolve returns the offset of a position.
func (l *leader) resolve(ctx context.Context, p pulsar.Position) (record.Offset, error) {
	offsets := l.log.Offsets()
	switch {
	case p.ByTime:
		at, _, found, err := l.log.OffsetForTimestamp(max(p.TimeMs, 0), record.ReadCommitted)
		if !found {
			at = offsets.Stable
		}
		return at, l.coded(err)
	case p.Entry < 0:
		return offsets.LogStart, nil
	case p.Entry >= offsets.Stable:
		return min(p.Entry, offsets.HighWatermark), nil
	}
	w, err := l.read(ctx, p.Entry, 1)
	switch e := w.entryAt(p.Entry); {
	case e == nil:
		return p.Entry, err
	case e.ID < p.Entry:
		return e.End(), nil
	case e.Batch:
		return e.ID + record.Offset(min(max(p.Index, 0), e.Size)), nil
	}
	return p.Entry, nil
}

// lastID finds the last message that a consumer can get.
func (l *leader) lastID(ctx context.Context) (pulsar.LastID, error) {
	last, offsets := pulsar.LastID{Entry: -1, Index: -1, MarkDelete: -1}, l.log.Offsets()
	for at := offsets.Stable - 1; at >= offsets.LogStart; {
		w, err := l.read(ctx, at, 1)
		if err != nil {
			return last, err
		}
		if len(w.entries) > 0 {
			e := &w.entries[len(w.entries)-1]
			last.Entry, last.Index = e.ID, e.Opaque()-1
			if e.Batch {
				last.Index = int(e.Records[len(e.Records)-1].Offset - e.ID)
			}
			break
		}
		at, err = l.offsetBefore(ctx, w)
		if err != nil {
			return last, err
		}
	}
	return last, nil
}

// offsetBefore returns the last offset before a window that may have a message, or -1.
func (l *leader) offsetBefore(ctx context.Context, w *window) (record.Offset, error) {
	h, found, err := l.log.Gaps().LastBatch(w.logStart, w.from, func(from record.Offset) (record.Read, error) {
		start, _ := l.log.Bounds() // retention may have moved it
		res, err := l.log.Read(ctx, partition.ReadRequest{Offset: max(from, start), MaxBytes: 1})
		return res.Read, err
	})
	if !found {
		return -1, l.coded(err)
	}
	return min(h.Next(), w.from) - 1, nil
}

// gapsBefore returns the gaps of recoveries that can end by an offset. It spares acknowledgements the log's lock in a
// partition that was never recovered.
func (l *leader) gapsBefore(o record.Offset) record.Gaps {
	if o < record.RecoveryGap {
		return record.Gaps{}
	}
	return l.log.Gaps()
}
