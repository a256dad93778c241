package stored

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"slices"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/properties"
)

const (
	// paddingBytes is how far metadata may exceed the size limit. Clients allow 10 KiB, which includes the command.
	paddingBytes = 9 << 10
	// propertyBytes is the most that a property takes beyond its name and value.
	propertyBytes = 16
	// omittedProperty counts the properties and keys that were too large for a frame.
	omittedProperty = properties.OmittedHeader
)

// Fits reports whether clients accept what Append has written. They close the connection after a larger frame.
func Fits(content []byte, maxBytes int) bool {
	payload := len(content) - 4 - int(binary.BigEndian.Uint32(content))
	return payload <= maxBytes && len(content) <= maxBytes+paddingBytes
}

// Chunk is the content of one frame.
type Chunk struct {
	metadata wire.Metadata
	payload  []byte
}

// Append appends the chunk's metadata, with its size, and its payload.
func (c *Chunk) Append(b []byte) []byte { return append(c.metadata.Append(b), c.payload...) }

// Split divides a message that does not fit into chunks, which clients join. It returns nil for a batch, a chunk and an
// encrypted message. Only Pulsar's producers write these, within the limit.
func Split(e *pulsar.Entry, maxBytes int) []Chunk {
	m, native := describe(e)
	if e.Batch || Opaque(m) {
		return nil
	}
	payload := readMessage(&e.Records[0], m, native)
	omitLargest(m, maxBytes/2)
	size := max(maxBytes-len(m.Append(nil)), maxBytes/2)
	if len(payload) <= size {
		return []Chunk{{*m, payload}}
	}
	m.UUID, m.Chunks, m.ChunkedSize = rand.Text(), int32((len(payload)+size-1)/size), int32(len(payload))
	var chunks []Chunk
	for part := range slices.Chunk(payload, size) {
		m.Chunk = new(int32(len(chunks)))
		chunks = append(chunks, Chunk{*m, part})
	}
	return chunks
}

// omitLargest reduces the keys and properties, which every chunk repeats, to the given size.
func omitLargest(m *wire.Metadata, roomBytes int) {
	omitted := 0
	for _, key := range []*[]byte{&m.Key, &m.OrderingKey} {
		if len(*key) > roomBytes {
			*key = nil
			omitted++
		}
		roomBytes -= len(*key)
	}
	m.Base64Key = m.Base64Key && m.Key != nil
	size := func(p wire.Property) int { return len(p.Key) + len(p.Value) + propertyBytes }
	smallestFirst := slices.SortedStableFunc(slices.Values(m.Properties),
		func(a, b wire.Property) int { return cmp.Compare(size(a), size(b)) })
	for i, p := range smallestFirst {
		roomBytes -= size(p)
		if roomBytes < 0 {
			omitted += len(smallestFirst) - i
			m.Properties = smallestFirst[:i]
			break
		}
	}
	if omitted > 0 {
		m.Properties = append(m.Properties, wire.Property{Key: omittedProperty, Value: []byte(strconv.Itoa(omitted))})
	}
}
