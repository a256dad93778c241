package keyindex

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/bits"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/crc"
)

// The format is in the README of package partition.
const (
	preamble        = "FLOTKEY\n\x01\x00"
	blockBytes      = 4 << 10
	blockHeaderSize = 6
	encodedEntryMax = 1 + hashBits/8 + 8
	footerSize      = 66
	crcSize         = 4
	fencesMax       = 8192
)

var (
	le         = binary.LittleEndian
	errCorrupt = errors.New("corrupt key index file")
)

// footer describes a run. Its fields are stored in this order.
type footer struct {
	Preamble   [len(preamble)]byte
	Salt       uint64
	From, To   record.Offset
	Generation uint64   // View.Generation before the records were read
	Applied    Position // View.Applied after they were read
	Blocks     uint32
	Stride     uint32 // blocks per fence
}

// run is an immutable file with the entries of a range of offsets, sorted by hash and offset.
type run struct {
	footer
	fences []Entry // the first entry of every Stride-th block
}

func (f *footer) fenceCount() int64 { return (int64(f.Blocks) + int64(f.Stride) - 1) / int64(f.Stride) }

func (f *footer) size() int64 {
	return int64(f.Blocks)*blockBytes + f.fenceCount()*entryBytes + footerSize + crcSize
}

// blockSum ties a block to its file and its place.
func (f *footer) blockSum(n int, block []byte) uint32 {
	return crc.Update(uint32(f.Salt)+uint32(n), block[crcSize:])
}

// writer encodes a run from sorted entries. It keeps the first error.
type writer struct {
	run
	dst   io.Writer
	block []byte
	count uint16
	last  Entry
	err   error
}

func newWriter(dst io.Writer, f footer) *writer {
	copy(f.Preamble[:], preamble)
	f.Stride = 1
	return &writer{run: run{footer: f}, dst: dst, block: make([]byte, blockHeaderSize, blockBytes)}
}

func (w *writer) add(e Entry) {
	if w.count == 0 {
		w.beginBlock(e)
	}
	base := w.From
	if e.Hash == w.last.Hash {
		base = w.last.Offset
	}
	hash, offset := e.Hash-w.last.Hash, uint64(e.Offset-base)
	n, m := (bits.Len64(hash)+7)>>3, (bits.Len64(offset)+7)>>3
	b := w.block[len(w.block):blockBytes]
	b[0] = byte(n<<4 | m)
	le.PutUint64(b[1:], hash)
	le.PutUint64(b[1+n:], offset)
	w.block, w.last = w.block[:len(w.block)+1+n+m], e
	if w.count++; len(w.block) > blockBytes-encodedEntryMax {
		w.endBlock()
	}
}

func (w *writer) beginBlock(first Entry) {
	w.last = Entry{Offset: w.From}
	if w.Blocks%w.Stride != 0 {
		return
	}
	if len(w.fences) == fencesMax {
		for i := range fencesMax / 2 {
			w.fences[i] = w.fences[2*i]
		}
		w.fences, w.Stride = w.fences[:fencesMax/2], 2*w.Stride
	}
	w.fences = append(w.fences, first)
}

func (w *writer) endBlock() {
	b := w.block[:blockBytes]
	clear(b[len(w.block):])
	le.PutUint16(b[crcSize:], w.count)
	le.PutUint32(b, w.blockSum(int(w.Blocks), b))
	w.write(b)
	w.block, w.count = b[:blockHeaderSize], 0
	w.Blocks++
}

func (w *writer) write(b []byte) {
	if w.err == nil {
		_, w.err = w.dst.Write(b)
	}
}

func (w *writer) finish() error {
	if w.count > 0 {
		w.endBlock()
	}
	var b []byte
	for _, e := range w.fences {
		b = le.AppendUint64(le.AppendUint64(b, e.Hash), uint64(e.Offset))
	}
	b, err := binary.Append(b, le, w.footer)
	w.write(le.AppendUint32(b, crc.Sum(b)))
	return errors.Join(err, w.err)
}

// readFull treats a file that cannot be read as corrupt, so that it is replaced.
func readFull(src io.ReaderAt, b []byte, at int64) error {
	if n, err := src.ReadAt(b, at); n < len(b) {
		return fmt.Errorf("%w: at byte %d: %w", errCorrupt, at, err)
	}
	return nil
}

// openRun reads the footer and the fences.
func openRun(src io.ReaderAt, size int64) (*run, error) {
	r, b := new(run), make([]byte, footerSize+crcSize)
	if err := readFull(src, b, max(size-int64(len(b)), 0)); err != nil {
		return nil, err
	}
	if _, err := binary.Decode(b, le, &r.footer); err != nil || string(r.Preamble[:]) != preamble ||
		r.From < 0 || r.To <= r.From || r.Stride == 0 || r.fenceCount() > fencesMax || r.size() != size {
		return nil, fmt.Errorf("%w: invalid footer", errCorrupt)
	}
	at := int64(r.Blocks) * blockBytes
	b = make([]byte, size-at)
	if err := readFull(src, b, at); err != nil {
		return nil, err
	}
	if end := len(b) - crcSize; crc.Sum(b[:end]) != le.Uint32(b[end:]) {
		return nil, fmt.Errorf("%w: the footer's checksum does not match", errCorrupt)
	}
	r.fences = make([]Entry, r.fenceCount())
	for i := range r.fences {
		r.fences[i] = Entry{le.Uint64(b[i*entryBytes:]), record.Offset(le.Uint64(b[i*entryBytes+8:]))}
	}
	return r, nil
}

// blockReader reads the blocks of a run.
type blockReader struct {
	*run
	src     io.ReaderAt
	block   [blockBytes]byte
	entries []Entry
}

// read returns the entries of a block, at least one. They are valid until the next call.
func (r *blockReader) read(n int) ([]Entry, error) {
	b := r.block[:]
	if err := readFull(r.src, b, int64(n)*blockBytes); err != nil {
		return nil, err
	}
	if le.Uint32(b) != r.blockSum(n, b) || !r.decode() {
		return nil, fmt.Errorf("%w: block %d", errCorrupt, n)
	}
	return r.entries, nil
}

func (r *blockReader) decode() (ok bool) {
	b, e, entries := r.block[blockHeaderSize:], Entry{Offset: r.From}, r.entries[:0]
	for range le.Uint16(r.block[crcSize:]) {
		if len(b) < encodedEntryMax || b[0]>>4 > hashBits/8 || b[0]&15 > 8 {
			return false
		}
		n, m := uint(b[0]>>4), uint(b[0]&15)
		hash, offset := le.Uint64(b[1:])&(1<<(8*n)-1), le.Uint64(b[1+n:])&(1<<(8*m)-1)
		if hash > 0 {
			e = Entry{e.Hash + hash, r.From}
		}
		if e.Hash >= 1<<hashBits || offset >= uint64(r.To-e.Offset) {
			return false
		}
		e.Offset += record.Offset(offset)
		b, entries = b[1+n+m:], append(entries, e)
	}
	r.entries = entries
	return len(entries) > 0
}
