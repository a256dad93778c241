package raftlog

import "github.com/flotilla-log/flotilla/proto/record"

// ReadBatches reads a whole batch, and up to indexInterval before it. A reader that needs many single records in random
// order can instead learn their positions once, and then read only their bytes. A position is a hint: compaction and
// truncation change it without notice. So that reader checks the bytes itself, and calls ReadBatches after any failure,
// which is also where corruption is reported.

// ScanAround calls visit with the verified batches that share an interval of the index with the one that holds an
// offset, and with their positions in the segment. A batch is valid only during the call, and may be uncommitted. The
// result is false if the local segments could not be read there.
func (l *Log) ScanAround(offset record.Offset, visit func(batch []byte, position int64)) bool {
	p, h, err := l.placeOfOffset(offset, offset+1)
	if err != nil {
		return false
	}
	defer l.files.release(h)
	sc := p.seg.scan(h.file, p.from, p.upper, scanChunk)
	defer sc.close()
	for sc.pos < p.upper {
		f, err := sc.read()
		if err != nil {
			return false
		}
		if f.accepted() {
			visit(f.header.entry(f.raw).Data, f.pos+frameHeaderSize)
		}
	}
	return true
}

// ReadPosition fills b from a position in the segment that holds an offset, and reports whether it could. It does not
// verify the bytes.
func (l *Log) ReadPosition(offset record.Offset, position int64, b []byte) bool {
	p, _, err := l.locateOffset(offset, offset+1)
	if err != nil || position+int64(len(b)) > p.end {
		return false
	}
	h, err := l.acquire(p.seg)
	if err != nil {
		return false
	}
	defer l.files.release(h)
	n, _ := h.file.ReadAt(b, position)
	return n == len(b)
}
