// Package stored converts between Pulsar's entries and records. A message is one record, so that clients of all
// protocols can read it. Chunks and encrypted entries cannot be unpacked, and are stored as they were sent.
package stored

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
)

// These headers add to those of package pulsar. Numbers are decimal.
const (
	// metadataHeader, on an entry's first record, is a wire.Metadata without the fields that are stored elsewhere.
	metadataHeader = pulsar.HeaderPrefix + "metadata"
	// sequenceHeader is present if a sequence ID is not that of the entry plus the batch index.
	sequenceHeader  = pulsar.HeaderPrefix + "sequence"
	eventTimeHeader = pulsar.HeaderPrefix + "event-time"
	schemaHeader    = pulsar.HeaderPrefix + "schema"
	// binaryKeyHeader marks a key that was sent in base64.
	binaryKeyHeader = pulsar.HeaderPrefix + "binary-key"
)

const schemaVersionSize = 8

// Opaque reports whether an entry's payload is stored as it was sent.
func Opaque(m *wire.Metadata) bool { return m.Chunks > 1 || len(m.EncryptionKeys) > 0 }

// Compression returns the codec for the record batch of an entry.
func Compression(m *wire.Metadata) record.Compression {
	if Opaque(m) {
		return record.None
	}
	return codecs[m.Compression]
}

var codecs = map[wire.Compression]record.Compression{
	wire.LZ4: record.LZ4, wire.Zlib: record.Gzip, wire.Zstd: record.Zstd, wire.Snappy: record.Snappy,
}

// Check validates the metadata of an entry. maxBytes limits the decompressed payload.
func Check(m *wire.Metadata, maxBytes int) error {
	switch {
	case m.Marker != 0:
		return errors.New("replication markers are not supported")
	case m.BatchSize != nil && (*m.BatchSize < 1 || *m.BatchSize > pulsar.BatchMax):
		return fmt.Errorf("a batch must have 1 to %d messages", pulsar.BatchMax)
	case m.Chunks > 1 && (m.Chunk == nil || *m.Chunk < 0 || *m.Chunk >= m.Chunks || m.ChunkedSize < 0):
		return errors.New("the chunk's ID or total size is invalid")
	case len(m.SchemaVersion) != 0 && len(m.SchemaVersion) != schemaVersionSize:
		return errors.New("the schema version is invalid")
	case m.Compression < wire.None || m.Compression > wire.Snappy:
		return fmt.Errorf("unknown compression %d", m.Compression)
	case Compression(m) != record.None && int64(m.UncompressedSize) > int64(maxBytes):
		return fmt.Errorf("the payload decompresses to %d bytes, and the limit is %d", m.UncompressedSize, maxBytes)
	}
	return nil
}

// Unpacker converts entries to records, and reuses its memory.
type Unpacker struct {
	// Extra is added to the headers of each entry's first record.
	Extra []record.HeaderField
	// Writer, if set, is the pulsar.Writer of the record batch. Each record with state in its headers gets it.
	Writer record.HeaderField

	headers []record.HeaderField
	values  []byte // of headers
	rest    wire.Metadata
	message wire.Single
}

// Unpack adds the records of an entry that has passed Check. After an error, b may hold some of them.
func (u *Unpacker) Unpack(b *record.Builder, m *wire.Metadata, payload []byte) (err error) {
	if !Opaque(m) {
		if payload, err = m.Compression.Decompress(payload, int(m.UncompressedSize)); err != nil {
			return err
		}
	}
	u.entryHeaders(m)
	if Opaque(m) || m.BatchSize == nil {
		return u.add(b, m, 0, &wire.Single{Properties: m.Properties, Key: m.Key, Base64Key: m.Base64Key,
			OrderingKey: m.OrderingKey, EventTime: m.EventTime, Sequence: m.Sequence, Payload: payload,
			NullValue: m.NullValue && !Opaque(m)})
	}
	for i := range int64(*m.BatchSize) {
		if payload, err = u.message.Cut(payload, m.Sequence+i); err != nil {
			return err
		}
		if err := u.add(b, m, i, &u.message); err != nil {
			return err
		}
	}
	if len(payload) > 0 {
		return fmt.Errorf("%w: %d bytes follow the last message of the batch", wire.ErrMalformed, len(payload))
	}
	return nil
}

func (u *Unpacker) entryHeaders(m *wire.Metadata) {
	u.rest = remainder(m)
	u.headers, u.values = append(u.headers[:0], u.Extra...), wire.Marshal(u.values[:0], &u.rest)
	u.header(metadataHeader, u.values)
	switch {
	case m.Chunks > 1:
		u.header(pulsar.ChunkHeader, fmt.Appendf(nil, "%d/%d/%s", *m.Chunk, m.Chunks, m.UUID))
	case m.BatchSize != nil && Opaque(m):
		u.number(pulsar.OpaqueHeader, int64(*m.BatchSize))
	case m.BatchSize != nil:
		u.number(pulsar.BatchHeader, int64(*m.BatchSize))
	}
	if m.DeliverAt > 0 {
		u.headers = append(u.headers, record.Due(time.UnixMilli(m.DeliverAt)))
	}
}

// remainder returns the fields that belong in metadataHeader.
func remainder(m *wire.Metadata) wire.Metadata {
	r := wire.Metadata{Producer: m.Producer, Sequence: m.Sequence, HighestSequence: m.HighestSequence,
		ReplicatedFrom: m.ReplicatedFrom, NullKey: m.NullKey}
	if Opaque(m) {
		r.Compression, r.UncompressedSize, r.NullValue = m.Compression, m.UncompressedSize, m.NullValue
		r.EncryptionKeys, r.BatchSize, r.PublishTime = m.EncryptionKeys, m.BatchSize, m.PublishTime
		r.EncryptionAlgorithm, r.EncryptionParameter = m.EncryptionAlgorithm, m.EncryptionParameter
		r.UUID, r.Chunks, r.ChunkedSize, r.Chunk = m.UUID, m.Chunks, m.ChunkedSize, m.Chunk
	}
	return r
}

func (u *Unpacker) header(name string, value []byte) {
	u.headers = append(u.headers, record.HeaderField{Key: name, Value: value})
}

func (u *Unpacker) number(name string, n int64) {
	start := len(u.values)
	u.values = strconv.AppendInt(u.values, n, 10)
	u.header(name, u.values[start:])
}

func (u *Unpacker) add(b *record.Builder, m *wire.Metadata, index int64, s *wire.Single) (err error) {
	r := record.Record{Timestamp: m.PublishTime, Key: s.Key, Value: s.Payload}
	if s.NullValue {
		r.Value = nil
	}
	if s.Base64Key && s.Key != nil {
		if r.Key, err = base64.StdEncoding.AppendDecode([]byte{}, s.Key); err != nil {
			return fmt.Errorf("%w: the key is not base64", wire.ErrMalformed)
		}
		u.number(binaryKeyHeader, 1)
	}
	if s.OrderingKey != nil {
		u.header(pulsar.OrderingKeyHeader, s.OrderingKey)
	}
	if s.EventTime != 0 {
		u.number(eventTimeHeader, int64(s.EventTime))
	}
	if s.Sequence != m.Sequence+index {
		u.number(sequenceHeader, s.Sequence)
	}
	if len(m.SchemaVersion) > 0 {
		u.header(schemaHeader, m.SchemaVersion)
	}
	hasState := len(u.headers) > 0
	for _, p := range s.Properties {
		if properties.Pulsar.Escapes(p.Key) {
			p.Key = pulsar.PropertyPrefix + p.Key
		}
		u.header(p.Key, p.Value)
	}
	if hasState && u.Writer.Key != "" {
		u.headers = append(u.headers, u.Writer)
	}
	r.Headers, u.headers, u.values = u.headers, u.headers[:0], u.values[:0]
	return b.Append(r)
}
