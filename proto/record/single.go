package record

import "fmt"

// WalkEncoded calls visit with each record of a whole, uncompressed batch, and with the range of the batch's bytes that
// encodes it. The record is valid only during the call.
func WalkEncoded(batch []byte, visit func(r *Record, from, to int)) error {
	h, err := ParseHeader(batch)
	if err != nil {
		return err
	}
	if h.Attributes.Compression() != None {
		return fmt.Errorf("the records of the batch at offset %d are compressed", h.BaseOffset)
	}
	p, err := newParser(batch, len(batch))
	if err != nil {
		return err
	}
	var r Record
	for p.index < h.Count {
		from := len(batch) - len(p.rest)
		r.Headers = r.Headers[:0]
		if err := p.next(&r); err != nil {
			return err
		}
		visit(&r, from, len(batch)-len(p.rest))
	}
	return p.finish()
}

// DecodeOne decodes a range that WalkEncoded has named. The range lacks the record's offset and timestamp, so the
// caller supplies them. The record shares the memory of b.
func DecodeOne(b []byte, offset Offset, timestamp int64) (r Record, err error) {
	p := parser{rest: b}
	body, err := p.cut()
	if err != nil {
		return r, err
	}
	if _, ok := p.parse(body, &r); !ok {
		return Record{}, fmt.Errorf("%w: the record at offset %d does not parse", ErrCorrupt, offset)
	}
	r.Offset, r.Timestamp = offset, timestamp
	return r, p.finish()
}

// SealExcerpt makes a batch of b, which has the header of an uncompressed batch, followed by count consecutive ranges
// that WalkEncoded has named. next is the offset after the last of these records. Like a batch that compaction has
// thinned, the result keeps the base offset, and all else that its records refer to.
func SealExcerpt(b []byte, count int, next Offset) {
	h := readHeader(b)
	h.Length, h.Count, h.LastOffsetDelta = int32(len(b)-lengthOverhead), int32(count), int32(next-1-h.BaseOffset)
	putHeader(b, h)
	seal(b)
}
