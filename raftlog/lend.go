package raftlog

import "github.com/flotilla-log/flotilla/proto/record"

// lentBytesMin is the smallest read that refers to a lender's memory. A smaller one would keep much more memory from
// being reused than it returns.
const lentBytesMin = 1 << 20

// lender may be implemented by the reader of an object that has the object's bytes in memory.
type lender interface {
	// Lend returns at least one byte from a position on. The bytes do not change until giveBack, which need not be called.
	Lend(pos int64) (data []byte, giveBack func(), err error)
}

// lentReader is a batchReader that verifies frames in a lender's memory, and returns their batches from there. It
// copies only a frame that no single loan has whole.
type lentReader struct {
	*batchReader
	lender   lender
	w        window
	releases []func()
}

// collectLent is collect without most of the copying, if the read is large and its file is a lender.
func (r *batchReader) collectLent() (record.Read, error) {
	from, lends := r.file.(lender)
	if !lends || min(int64(r.maxBytes), r.p.upper-int64(r.at.pos)) < lentBytesMin {
		return r.collect()
	}
	l := &lentReader{batchReader: r, lender: from, w: window{limit: r.p.upper}}
	if err := ioOK(l.takeFrames()); err != nil {
		l.release()
		return record.Read{}, err
	}
	if len(r.res.Batches) == 0 {
		l.release()
	} else {
		r.res.Release = l.release
	}
	return r.result(), nil
}

func (r *lentReader) release() {
	for _, release := range r.releases {
		release()
	}
	r.releases, r.w.buf = nil, nil
}

func (r *lentReader) takeFrames() error {
	began := int64(r.at.pos)
	sc := scanner{w: &r.w, saltCRC: r.p.seg.saltCRC, pos: began, index: r.at.index, next: r.at.offset}
	want := min(int64(r.maxBytes), maxReadBytes) + indexInterval
	for end := began + want; sc.pos < r.p.upper; {
		taken := len(r.res.Batches) > 0
		if !taken {
			end = sc.pos + want
		}
		if !taken && r.passed && sc.pos-began > passedBytes {
			return nil
		}
		if r.p.upper-sc.pos < frameHeaderSize {
			return &badFrame{sc.pos, "the file ends inside of its header"}
		}
		if err := r.view(sc.pos, frameHeaderSize); err != nil {
			return err
		}
		h, err := sc.readHeader()
		if err != nil || taken && sc.pos+h.size() > end {
			return err
		}
		if err := r.view(sc.pos, h.size()); err != nil {
			return err
		}
		if err := r.frame(&sc); err != nil {
			return err
		}
	}
	return nil
}

// view moves the window so that it has n bytes from pos on.
func (r *lentReader) view(pos, n int64) error {
	end := r.w.start + int64(len(r.w.buf))
	if pos+n <= end {
		return nil
	}
	if len(r.res.Batches) == 0 { // nothing refers to the earlier windows
		r.release()
	}
	if pos >= end {
		data, giveBack, err := r.lender.Lend(pos)
		if err != nil {
			return err
		}
		r.releases = append(r.releases, giveBack)
		r.w.buf, r.w.start = data, pos
		if int64(len(data)) >= n {
			return nil
		}
	}
	buf := newReadBuffer(n)
	r.releases = append(r.releases, buf.release)
	if got, err := r.file.ReadAt(buf.b, pos); got < len(buf.b) {
		return err
	}
	r.w.buf, r.w.start = buf.b, pos
	return nil
}
