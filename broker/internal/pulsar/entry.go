package pulsar

import (
	"math"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
)

// An entry is what a producer sends with one command: a message, a batch or a chunk. It is stored as consecutive
// records of one record batch, and its ID is the offset of the first. Only that record has these headers. A record that
// belongs to no Pulsar batch is an entry by itself.
const (
	// HeaderPrefix begins the names of all headers that are not properties.
	HeaderPrefix = "pulsar:"
	// BatchHeader holds the number of records in a batch, in decimal.
	BatchHeader = properties.PulsarBatch
	// OpaqueHeader holds the number of messages in an encrypted batch, in decimal. That batch is one record.
	OpaqueHeader = HeaderPrefix + "opaque"
	// ChunkHeader holds "INDEX/COUNT/UUID" for a chunk of a large message.
	ChunkHeader = HeaderPrefix + "chunk"
	// OrderingKeyHeader replaces the record's key in Key_Shared subscriptions. Any record of an entry may have it.
	OrderingKeyHeader = HeaderPrefix + "ordering-key"
)

// BatchMax is the most messages in one entry.
const BatchMax = 1 << 16

// DecodedBytesMax is a partition's limit for a decompressed record batch.
const DecodedBytesMax = 64 << 20

// The positions before the first entry and after the last.
const (
	Earliest record.Offset = -1
	Latest   record.Offset = math.MaxInt64
)

// Entry is an entry as a consumer gets it.
type Entry struct {
	ID record.Offset
	// Size is the number of offsets that the entry spans. Batch is set if it was sent as a batch, even of one message.
	Size  int
	Batch bool
	// Records is never empty, and must not be changed. The batch index of a record is its offset minus ID. Compaction
	// leaves gaps.
	Records []record.Record
	// AckSet has a bit for each batch index that is to be delivered. It is nil if all are.
	AckSet       []int64
	Redeliveries uint32
}

// FirstEntry returns the entry that records begin with. They are the rest of a record batch that ends before end.
func FirstEntry(records []record.Record, end record.Offset) Entry {
	e := Entry{ID: records[0].Offset, Size: 1, Records: records[:1]}
	size := count(&records[0], BatchHeader)
	if size == 0 || record.Offset(size) > end-e.ID { // a Kafka client may have copied the header
		return e
	}
	n := 1
	for n < len(records) && records[n].Offset-e.ID < record.Offset(size) {
		n++
	}
	e.Size, e.Batch, e.Records = size, true, records[:n]
	return e
}

// End is the offset after the entry.
func (e *Entry) End() record.Offset { return e.ID + record.Offset(e.Size) }

// Opaque returns the number of messages in an encrypted batch, and 0 for other entries.
func (e *Entry) Opaque() int {
	if e.Batch {
		return 0
	}
	return count(&e.Records[0], OpaqueHeader)
}

func count(r *record.Record, header string) int {
	if v, ok := r.Header(header); ok {
		if n, err := strconv.Atoi(string(v)); err == nil && n > 0 && n <= BatchMax {
			return n
		}
	}
	return 0
}
