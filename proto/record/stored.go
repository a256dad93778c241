package record

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
)

// NoTimestamp is the largest timestamp of a batch without records, as in Kafka.
const NoTimestamp = -1

// ValidateStored is Validate for a batch that a log holds. Compaction may have removed some or all of its records, so
// there may be fewer than its offsets say.
func ValidateStored(b []byte) (Header, error) {
	h, err := parseWhole(b)
	if err != nil {
		return Header{}, err
	}
	if int64(h.Count) > int64(h.LastOffsetDelta)+1 {
		return Header{}, fmt.Errorf("%w: %d records but last offset delta %d", ErrInvalid, h.Count, h.LastOffsetDelta)
	}
	return h, h.checkFields()
}

// Filter returns a stored batch without the records that keep refuses, and how many are left. The offsets, the
// producer's fields, the compression and the times of what stays are those of the original. A batch that lost all its
// records is a header alone. If keep refuses nothing, the result is b itself.
//
// The record and what it points to are only valid until keep returns. limit bounds the decompressed records in bytes.
// The CRC of b is not checked.
func Filter(b []byte, limit int, keep func(*Record) bool) (out []byte, left int, err error) {
	p, err := newParser(b, limit)
	if err != nil {
		return nil, 0, err
	}
	h, all := p.header, p.rest
	var r Record
	var kept [][]byte // the encoded records that stay; nil until the first one is refused
	refused, latest := false, int64(NoTimestamp)
	for range h.Count {
		before := p.rest
		r.Headers = r.Headers[:0]
		if err := p.next(&r); err != nil {
			return nil, 0, err
		}
		if !keep(&r) {
			if !refused {
				refused = true
				kept = append(kept, all[:len(all)-len(before)])
			}
			continue
		}
		if refused {
			kept = append(kept, before[:len(before)-len(p.rest)])
		}
		left++
		latest = max(latest, r.Timestamp)
	}
	if err := p.finish(); err != nil {
		return nil, 0, err
	}
	if !refused {
		return b, left, nil
	}
	out, err = h.rebuild(kept, int32(left), latest)
	return out, left, err
}

// rebuild encodes a batch with this header around other records.
func (h Header) rebuild(records [][]byte, count int32, latest int64) ([]byte, error) {
	c := h.Attributes.Compression()
	if count == 0 {
		c = None // a batch without records is a header alone
	}
	out := bytes.Join(slices.Insert(records, 0, make([]byte, HeaderSize)), nil)
	if c != None {
		var err error
		if out, err = appendCompressed(make([]byte, HeaderSize, len(out)), c, out[HeaderSize:]); err != nil {
			return nil, err
		}
	}
	h.Attributes = h.Attributes.withCompression(c)
	h.Length, h.Count, h.MaxTimestamp = int32(len(out)-lengthOverhead), count, latest
	putHeader(out, h)
	seal(out)
	return out, nil
}

// BuildEmpty makes a batch without records, of no producer, that has the offsets from base up to next. There must be at
// least one of these, and at most 2^31. A consumer that gets the batch reads on at next.
func BuildEmpty(base, next Offset, leaderEpoch int32) []byte {
	b := make([]byte, HeaderSize)
	putHeader(b, Header{
		BaseOffset: base, Length: HeaderSize - lengthOverhead, LeaderEpoch: leaderEpoch,
		LastOffsetDelta: int32(next - base - 1), BaseTimestamp: NoTimestamp, MaxTimestamp: NoTimestamp,
		ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1,
	})
	seal(b)
	return b
}

// Intact says whether a whole batch has the CRC that its header says.
func Intact(b []byte) bool {
	return len(b) >= HeaderSize && binary.BigEndian.Uint32(b[posCRC:]) == checksum(b)
}
