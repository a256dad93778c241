package record

import (
	"bytes"
	"fmt"
)

// Finder finds single records of a batch. It decompresses the batch once, and does not look into other records. What it
// finds has memory of its own, so that a small record does not keep a large batch.
type Finder struct{ all, next parser }

// Open goes on to another batch, which is whole. Memory that the last one was decompressed into is used again. The
// errors are those of Decode.
func (f *Finder) Open(b []byte, limit int) error {
	var memory []byte
	if f.all.header.Attributes.Compression() != None {
		memory = f.all.rest
	}
	p, err := newParserIn(decompress, memory, b, limit)
	*f = Finder{p, p}
	return err
}

// Find returns the record at an offset; false: the batch has none there. It is quickest where offsets ascend.
func (f *Finder) Find(o Offset) (r Record, ok bool, err error) {
	want := int64(o - f.all.header.BaseOffset)
	if want <= f.next.delta {
		f.next = f.all
	}
	for f.next.index < f.next.header.Count {
		at := f.next
		body, err := f.next.cut()
		if err != nil {
			return r, false, err
		}
		_, delta, _, ok := cutHead(body)
		switch {
		case !ok:
			return r, false, fmt.Errorf("%w: record %d does not parse", ErrCorrupt, at.index)
		case delta == want:
			f.next = at
			if err := f.next.next(&r); err != nil {
				return r, false, err
			}
			r.Key, r.Value = bytes.Clone(r.Key), bytes.Clone(r.Value)
			for i := range r.Headers {
				r.Headers[i].Value = bytes.Clone(r.Headers[i].Value)
			}
			return r, true, nil
		case delta > want:
			f.next = at
			return r, false, nil
		}
		f.next.delta = delta
	}
	return r, false, nil
}
