package raftlog

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/crc"
)

// An object is a range of entries outside the log: a segment file, a checkpoint (optional), an index file padded to
// indexSizeMax, a file of aborted transactions, and a footer. README.md has the layout.
const (
	objectMagic      = "FLOTOBJ\n"
	objectFooterSize = 32
)

// ErrCorruptObject means that the bytes of an object are not those that were exported. No log is affected.
var ErrCorruptObject = errors.New("the object is corrupt")

func corruptObject(cause error) error {
	if errors.Is(cause, ErrNewerFormat) {
		return cause
	}
	return fmt.Errorf("%w: %w", ErrCorruptObject, cause)
}

// objectReadError separates invalid frames from failures of the reader.
func objectReadError(err error) error {
	if bad := (*badFrame)(nil); errors.As(err, &bad) {
		return corruptObject(err)
	}
	return err
}

// ObjectInfo describes an object, which Log.Export writes.
type ObjectInfo struct {
	FirstIndex, LastIndex  Index
	PrevTerm, LastTerm     uint64 // of the entries at FirstIndex-1 and LastIndex
	BaseOffset, NextOffset record.Offset
	MaxTimestamp           int64         // Unix ms, or -1
	FirstAborted           record.Offset // the lowest first offset of the transactions that it aborts, or -1
	SegmentBytes           int64         // the object begins with a valid segment file of this size
	Size                   int64
	Checksum               uint32 // CRC-32C of everything before the footer
	Condensed              bool
}

func objectInfo(r indexRecord, f objectFooter) ObjectInfo {
	info := ObjectInfo{
		FirstIndex: r.header.first, LastIndex: r.last, PrevTerm: r.header.prevTerm, LastTerm: r.lastTerm,
		BaseOffset: r.header.nextOffset, NextOffset: r.nextOffset, MaxTimestamp: r.maxTS, FirstAborted: -1,
		SegmentBytes: r.end, Size: f.size(), Checksum: f.checksum, Condensed: r.header.condensed(),
	}
	if r.aborted.count > 0 {
		info.FirstAborted = r.aborted.first
	}
	return info
}

// check bounds the sizes, before anything is allocated by them.
func (i ObjectInfo) check() error {
	largest := objectFooter{segment: i.SegmentBytes, checkpoint: MaxCheckpointBytes,
		aborted: i.SegmentBytes / frameHeaderSize}
	if i.SegmentBytes <= segmentHeaderSize || i.SegmentBytes > math.MaxUint32 ||
		i.Size < (objectFooter{segment: i.SegmentBytes}).size() || i.Size > largest.size() {
		return corruptObject(fmt.Errorf("a segment of %d bytes in %d bytes", i.SegmentBytes, i.Size))
	}
	return nil
}

// objectFooter locates the parts of an object.
type objectFooter struct {
	segment, checkpoint int64 // bytes
	aborted             int64 // transactions
	checksum            uint32
}

func (f objectFooter) size() int64 {
	return f.segment + f.checkpoint + indexSizeMax(f.segment) + abortedHeaderSize + f.aborted*abortedEntrySize +
		objectFooterSize
}

func (f objectFooter) encode() []byte {
	b := make([]byte, objectFooterSize)
	putPreamble(b, objectMagic)
	le.PutUint16(b[10:], objectFooterSize)
	le.PutUint32(b[12:], uint32(f.segment))
	le.PutUint32(b[16:], uint32(f.checkpoint))
	le.PutUint32(b[20:], uint32(f.aborted))
	le.PutUint32(b[24:], f.checksum)
	le.PutUint32(b[28:], crc.Sum(b[:28]))
	return b
}

func decodeObjectFooter(b []byte, want ObjectInfo) (f objectFooter, err error) {
	if err := checkPreamble(b, objectMagic, objectFooterSize); err != nil {
		return f, err
	}
	if err := checkCRC(b); err != nil {
		return f, err
	}
	f = objectFooter{segment: int64(le.Uint32(b[12:])), checkpoint: int64(le.Uint32(b[16:])),
		aborted: int64(le.Uint32(b[20:])), checksum: le.Uint32(b[24:])}
	if f.size() != want.Size || f.segment != want.SegmentBytes {
		return f, errOtherObject
	}
	return f, nil
}

var errOtherObject = errors.New("it does not match its description")

// encodeObjectIndex returns what follows the checkpoint, up to the footer.
func encodeObjectIndex(seg *segment) []byte {
	b := make([]byte, indexSizeMax(seg.end))
	copy(b, seg.record(true).encode(seg.points))
	return append(b, seg.aborted.encode()...)
}

// decodeObjectIndex is the inverse of encodeObjectIndex. b has the size that f implies.
func decodeObjectIndex(b []byte, f objectFooter, want ObjectInfo) (*segment, error) {
	rec, err := decodeIndexHeader(b)
	if err != nil {
		return nil, err
	}
	if objectInfo(rec, f) != want || rec.count == 0 {
		return nil, errOtherObject
	}
	seg := newSegment("", rec.header)
	seg.restore(rec)
	if _, seg.points, err = decodeIndex(b[:indexHeaderSize+rec.count*indexPointSize]); err != nil {
		return nil, err
	}
	seg.aborted, err = decodeAborted(b[indexSizeMax(f.segment):], rec.aborted)
	return seg, err
}

// VerifyObject reads want.Size bytes and checks every frame, the index and the checksum. The error wraps
// ErrCorruptObject, or is one of r.
func VerifyObject(r io.Reader, want ObjectInfo) error {
	if err := want.check(); err != nil {
		return err
	}
	in := &sequentialReader{r: r}
	seg, err := scanObject(in, want.SegmentBytes, nil)
	if in.err != nil {
		return in.err
	}
	if err != nil {
		return corruptObject(err)
	}
	rest := make([]byte, want.Size-want.SegmentBytes)
	if _, err := io.ReadFull(r, rest); err != nil {
		return err
	}
	rest, footer := rest[:len(rest)-objectFooterSize], rest[len(rest)-objectFooterSize:]
	f, err := decodeObjectFooter(footer, want)
	switch {
	case err != nil:
		return corruptObject(err)
	case crc.Update(in.sum, rest) != f.checksum:
		return corruptObject(errBadCRC)
	case objectInfo(seg.record(true), f) != want || !bytes.Equal(rest[f.checkpoint:], encodeObjectIndex(seg)):
		return corruptObject(errOtherObject)
	}
	return nil
}

// scanObject reads the frames of an object. visit may be nil.
func scanObject(in io.ReaderAt, end int64, visit func(*segment, frame) error) (*segment, error) {
	b, err := readRange(in, 0, segmentHeaderSize)
	if err != nil {
		return nil, err
	}
	h, err := decodeSegmentHeader(b)
	if err != nil {
		return nil, err
	}
	seg := newSegment("", h)
	sc := seg.scanAll(in, end)
	defer sc.close()
	for sc.pos < end {
		f, err := sc.read()
		if err == nil && visit != nil {
			err = visit(seg, f)
		}
		if err != nil {
			return nil, err
		}
		seg.note(f)
	}
	return seg, nil
}

// sequentialReader lets a scanner read a stream. A scan of all frames asks for each byte once, in order.
type sequentialReader struct {
	r   io.Reader
	sum uint32
	err error
}

func (s *sequentialReader) ReadAt(p []byte, _ int64) (n int, err error) {
	if s.err == nil {
		n, s.err = io.ReadFull(s.r, p)
		s.sum = crc.Update(s.sum, p[:n])
	}
	return n, s.err
}

func readRange(r io.ReaderAt, pos, size int64) ([]byte, error) {
	b := make([]byte, size)
	if n, err := r.ReadAt(b, pos); n < len(b) {
		return nil, err
	}
	return b, nil
}
