package properties

import (
	"encoding/binary"
	"math"

	"github.com/flotilla-log/flotilla/proto/record"
)

// The positions of a batch's length and checksum, and the number of bytes that the length leaves out.
const lengthAt, checksumAt, lengthOverhead = 8, 17, 12

// inspectedRecords is the number of a batch's first records that decide whether it is completed. Only small sends of
// different protocols share a batch, and reading every record would slow down all Kafka consumers.
const inspectedRecords = 4

// CompleteBatch returns a batch in which each record has the headers of Complete, and is otherwise the same. That is
// the given batch if no record lacks any, or if it does not parse. A compressed batch is not decoded either: that would
// slow down all Kafka consumers, and the protocols with their own formats write uncompressed batches.
func CompleteBatch(batch []byte) []byte {
	h, err := record.ParseHeader(batch)
	if err != nil || h.Attributes.Compression() != record.None || h.Attributes.IsControl() {
		return batch
	}
	if !hasEncoded(batch[record.HeaderSize:]) || !record.Intact(batch) {
		return batch
	}
	out := append(make([]byte, 0, len(batch)+len(batch)/4), batch[:record.HeaderSize]...)
	rest := batch[record.HeaderSize:]
	var body []byte
	err = record.Walk(batch, math.MaxInt32, func(r *record.Record) error {
		var raw rawRecord
		raw, rest = cutRecord(rest)
		added := Complete(r)[len(r.Headers):]
		body = binary.AppendVarint(append(body[:0], raw.head...), int64(len(r.Headers)+len(added)))
		body = append(body, raw.headers...)
		for _, field := range added {
			body = appendSized(appendSized(body, field.Key), field.Value)
		}
		out = appendSized(out, body)
		return nil
	})
	if err != nil || len(rest) > 0 || len(out) <= len(batch) {
		return batch
	}
	binary.BigEndian.PutUint32(out[lengthAt:], uint32(len(out)-lengthOverhead))
	binary.BigEndian.PutUint32(out[checksumAt:], record.Checksum(out))
	return out
}

// hasEncoded reports whether one of the first records has a header with properties in a protocol's own format. It runs
// for every batch that a Kafka client fetches, so it allocates nothing.
func hasEncoded(records []byte) bool {
	for i := 0; i < inspectedRecords && len(records) > 0; i++ {
		var raw rawRecord
		raw, records = cutRecord(records)
		for headers := raw.headers; len(headers) > 0; {
			var name []byte
			name, headers = cutSized(headers)
			if isEncoded(name) {
				return true
			}
			_, headers = cutSized(headers)
		}
	}
	return false
}

func isEncoded(name []byte) bool {
	for i := range table {
		for _, stored := range table[i].stored {
			if string(name) == stored {
				return true
			}
		}
	}
	return false
}

// rawRecord is an encoded record without its length and its number of headers.
type rawRecord struct{ head, headers []byte }

// cutRecord splits off the first of some records. Like the functions below, it treats what does not parse as the end.
func cutRecord(records []byte) (raw rawRecord, rest []byte) {
	body, rest := cutSized(records)
	if len(body) == 0 {
		return raw, nil
	}
	after := skipNumber(skipNumber(body[1:])) // attributes, timestamp and offset
	_, after = cutSized(after)                // key
	_, after = cutSized(after)                // value
	return rawRecord{body[:len(body)-len(after)], skipNumber(after)}, rest
}

func skipNumber(b []byte) []byte {
	if _, n := binary.Uvarint(b); n > 0 {
		return b[n:]
	}
	return nil
}

func cutSized(b []byte) (value, rest []byte) {
	size, n := binary.Varint(b)
	if n <= 0 || size > int64(len(b)-n) {
		return nil, nil
	}
	end := n + int(max(size, 0))
	return b[n:end], b[end:]
}

func appendSized[T string | []byte](dst []byte, value T) []byte {
	return append(binary.AppendVarint(dst, int64(len(value))), value...)
}
