package raftlog

import (
	"fmt"
	"io"
	"sort"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Object is the index of an object. It is immutable, and takes no more memory than the object has bytes after its
// segment. Its methods take a reader of the object, and verify the frames that they read. Their errors wrap
// ErrCorruptObject, or are the reader's.
type Object struct {
	seg    *segment
	footer objectFooter
}

// OpenObject reads the index of an object, and checks that the object is the expected one.
func OpenObject(r io.ReaderAt, want ObjectInfo) (*Object, error) {
	if err := want.check(); err != nil {
		return nil, err
	}
	b, err := readRange(r, want.Size-objectFooterSize, objectFooterSize)
	if err != nil {
		return nil, err
	}
	f, err := decodeObjectFooter(b, want)
	if err != nil {
		return nil, corruptObject(err)
	}
	at := f.segment + f.checkpoint
	if b, err = readRange(r, at, want.Size-objectFooterSize-at); err != nil {
		return nil, err
	}
	seg, err := decodeObjectIndex(b, f, want)
	if err != nil {
		return nil, corruptObject(err)
	}
	return &Object{seg: seg, footer: f}, nil
}

// Checkpoint returns the encoded checkpoint at the object's last entry, or nil if the log had none there.
func (o *Object) Checkpoint(r io.ReaderAt) ([]byte, error) {
	if o.footer.checkpoint == 0 {
		return nil, nil
	}
	b, err := readRange(r, o.footer.segment, o.footer.checkpoint)
	if err != nil {
		return nil, err
	}
	if _, _, err := decodeCheckpoint(b); err != nil {
		return nil, corruptObject(err)
	}
	return b, nil
}

// ReadBatches is Log.ReadBatches within the object. If r has a method Lend(pos int64) (data []byte, giveBack func(),
// err error), a large read returns its batches from that memory, and its Release gives the memory back.
func (o *Object) ReadBatches(r io.ReaderAt, from, limit record.Offset, maxBytes int) (record.Read, error) {
	s := o.seg
	if from < s.header.nextOffset || from >= s.next {
		return record.Read{Next: from}, fmt.Errorf("%w: %d is not in the object", ErrOutOfRange, from)
	}
	br := batchReader{p: place{seg: s, upper: s.points.upper(limit, s.end)}, file: r, at: s.points.byOffset(from),
		from: from, collector: collector{limit: limit, maxBytes: maxBytes, res: record.Read{Next: from}}}
	res, err := br.collectLent()
	return res, objectReadError(err)
}

// Aborted lists the transactions that the object aborts and that have records in [from, to).
func (o *Object) Aborted(from, to record.Offset) []record.AbortedTransaction {
	return o.seg.aborted.in(from, to, nil).transactions()
}

// BatchForTimestamp is Log.BatchForTimestamp within the object. The batch is nil if there is none.
func (o *Object) BatchForTimestamp(r io.ReaderAt, ms int64, from, limit record.Offset) ([]byte, error) {
	return o.search(r, from, limit).first(ms)
}

// MaxTimestampBatch is Log.MaxTimestampBatch within the object. The batch is nil if there is none.
func (o *Object) MaxTimestampBatch(r io.ReaderAt, from, limit record.Offset) (batch []byte, ms int64, err error) {
	return o.search(r, from, limit).newest()
}

// AppendedAt is Log.AppendedAt within the object.
func (o *Object) AppendedAt(r io.ReaderAt, offset record.Offset) (time.Time, error) {
	at, _, err := o.search(r, offset, o.seg.next).appendedAt(0)
	return at, err
}

func (o *Object) search(r io.ReaderAt, from, limit record.Offset) search {
	return func(order ordering, wanted func(point) bool, visit func(frame) bool) error {
		for iv := range order(intervals(o.seg.points, o.seg.end, o.seg.next, from, limit)) {
			if !wanted(iv.point) {
				continue
			}
			if done, err := searchInterval(o.seg, r, iv, from, limit, visit); done || err != nil {
				return objectReadError(err)
			}
		}
		return nil
	}
}

// Span returns the bytes of the object that a read from an offset needs, and the offset that follows them. They have up
// to maxBytes, but at least one interval of the index. With next as its limit, ReadBatches reads nothing else, and the
// read after it needs none of them again.
func (o *Object) Span(from record.Offset, maxBytes int) (pos, end int64, next record.Offset) {
	s := o.seg
	pos = int64(s.points.byOffset(from).pos)
	first := sort.Search(len(s.points), func(k int) bool { return s.points[k].offset > from })
	beyond := sort.Search(len(s.points), func(k int) bool { return int64(s.points[k].pos)-pos > int64(maxBytes) })
	last := max(first, beyond-1)
	if last == len(s.points) || s.end-pos <= int64(maxBytes) {
		return pos, s.end, s.next
	}
	next = s.points[last].offset
	return pos, s.points.upper(next, s.end), next
}
