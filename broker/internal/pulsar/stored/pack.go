package stored

import (
	"encoding/base64"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
)

// foreignProducer is the producer name of records from other protocols. Their sequence ID is their offset.
const foreignProducer = "flotilla"

// Origin reads what an entry's first record says about its producer. It is false for any other record.
func Origin(r *record.Record, m *wire.Metadata) bool {
	*m = wire.Metadata{}
	if b, ok := r.Header(metadataHeader); ok && wire.Unmarshal(b, m) == nil && Check(m, math.MaxInt) == nil {
		*m = remainder(m)
		return true
	}
	*m = wire.Metadata{Producer: foreignProducer, Sequence: int64(r.Offset)}
	return false
}

// InheritOrigin lets a later record of a batch stand in for the first, which a consumer does not get. It does not write
// to the memory of r's headers, which other consumers share.
func InheritOrigin(r, first *record.Record) {
	if b, ok := first.Header(metadataHeader); ok && r.Offset != first.Offset {
		r.Headers = append(slices.Clip(r.Headers), record.HeaderField{Key: metadataHeader, Value: b})
	}
}

// Append appends an entry's metadata, with its size, and its payload. It compresses an entry that exceeds maxBytes.
// Any client can write any header, so invalid ones are ignored.
func Append(b []byte, e *pulsar.Entry, maxBytes int) []byte {
	m, native := describe(e)
	start := len(b)
	if e.Batch {
		b = appendBatch(b, e, m, native)
	} else {
		payload := readMessage(&e.Records[0], m, native)
		b = append(m.Append(b), payload...)
	}
	if len(b)-start > maxBytes && !Opaque(m) {
		plain := b[len(b)-int(m.UncompressedSize):]
		if small, err := record.Compress(record.Zstd, plain); err == nil && len(small) < len(plain) {
			m.Compression = wire.Zstd
			return append(m.Append(b[:start]), small...)
		}
	}
	return b
}

// describe returns the metadata that an entry's messages share, and whether a Pulsar producer sent the entry.
func describe(e *pulsar.Entry) (*wire.Metadata, bool) {
	m, first := new(wire.Metadata), &e.Records[0]
	native := Origin(first, m)
	if e.Batch && Opaque(m) {
		*m = wire.Metadata{Producer: m.Producer, Sequence: m.Sequence}
	}
	m.PublishTime = max(first.Timestamp, 0)
	m.DeliverAt, _ = first.DueAt()
	if v, _ := first.Header(schemaHeader); len(v) == schemaVersionSize {
		m.SchemaVersion = v
	}
	return m, native
}

// readMessage completes the metadata of an entry that is no batch, and returns its payload.
func readMessage(r *record.Record, m *wire.Metadata, native bool) []byte {
	var s wire.Single
	read(&s, r, m.Sequence, native)
	m.Properties, m.Key, m.Base64Key, m.OrderingKey = s.Properties, s.Key, s.Base64Key, s.OrderingKey
	m.EventTime, m.Sequence = s.EventTime, s.Sequence
	if !Opaque(m) {
		m.NullValue, m.UncompressedSize = s.NullValue, uint32(len(s.Payload))
	}
	return s.Payload
}

func appendBatch(b []byte, e *pulsar.Entry, m *wire.Metadata, native bool) []byte {
	m.BatchSize = new(int32(e.Size))
	// The metadata precedes the payload and has its size. An estimate nearly always takes as many bytes to encode.
	for i := range e.Records {
		m.UncompressedSize += uint32(len(e.Records[i].Key) + len(e.Records[i].Value) + 10)
	}
	start := len(b)
	b = m.Append(b)
	payload, records := len(b), e.Records
	var s wire.Single
	for i := range int64(e.Size) {
		if len(records) > 0 && records[0].Offset == e.ID+record.Offset(i) {
			read(&s, &records[0], m.Sequence+i, native)
			records = records[1:]
		} else {
			s = wire.Single{CompactedOut: true}
		}
		b = s.Append(b)
	}
	m.UncompressedSize = uint32(len(b) - payload)
	return slices.Replace(b, start, payload, m.Append(make([]byte, 0, payload-start))...)
}

func read(s *wire.Single, r *record.Record, sequence int64, native bool) {
	*s = wire.Single{Properties: s.Properties[:0], Key: r.Key, Payload: r.Value, NullValue: r.Value == nil,
		Sequence: sequence, Base64Key: !native && !utf8.Valid(r.Key)}
	headers := r.Headers
	if !native {
		headers = properties.Complete(r)
	}
	for _, h := range headers {
		switch h.Key {
		case pulsar.OrderingKeyHeader:
			s.OrderingKey = h.Value
		case binaryKeyHeader:
			s.Base64Key = r.Key != nil
		case eventTimeHeader:
			s.EventTime = uint64(number(h.Value, 0))
		case sequenceHeader:
			s.Sequence = number(h.Value, sequence)
		default:
			if name, escaped := strings.CutPrefix(h.Key, pulsar.PropertyPrefix); escaped || isProperty(name, native) {
				s.Properties = append(s.Properties, property(name, h.Value, native))
			}
		}
	}
	if s.Base64Key {
		s.Key = base64.StdEncoding.AppendEncode([]byte{}, r.Key)
	}
}

// isProperty is for a header that is not escaped. A Pulsar producer can use the names that only others reserve.
func isProperty(name string, native bool) bool {
	if native {
		return !properties.Pulsar.Escapes(name)
	}
	return !properties.Internal(name)
}

// property converts another protocol's header to UTF-8. Some clients cannot read any property if one is not text.
func property(name string, value []byte, native bool) wire.Property {
	if native {
		return wire.Property{Key: name, Value: value}
	}
	if !utf8.Valid(value) {
		value = base64.StdEncoding.AppendEncode(nil, value)
	}
	return wire.Property{Key: strings.ToValidUTF8(name, "\uFFFD"), Value: value}
}

func number(b []byte, otherwise int64) int64 {
	if n, err := strconv.ParseInt(string(b), 10, 64); err == nil {
		return n
	}
	return otherwise
}
