package pulsar

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Applications copy records with their headers to other topics, where the batch size, the schema version and the other
// state in those headers are wrong. So a record with such state also names the record batch that the broker wrote it
// in. A copy is in a batch of another producer. Mirrors, backups and compaction keep the batches.
const (
	// writerHeader holds "PRODUCER/SEQUENCE": the producer ID and the base sequence of the record batch.
	writerHeader = HeaderPrefix + "writer"
	// PropertyPrefix precedes the name of a property that would be mistaken for one of the broker's headers.
	PropertyPrefix = properties.PulsarEscape
)

// Writer returns the header that makes the state in a record's other headers count. It needs feature.PulsarDelays.
// Both arguments are -1 for a batch without a producer ID.
func Writer(producerID int64, baseSequence int32) record.HeaderField {
	value := append(strconv.AppendInt(nil, producerID, 10), '/')
	return record.HeaderField{Key: writerHeader, Value: strconv.AppendInt(value, int64(baseSequence), 10)}
}

// Legacy reports whether the topic may have Pulsar's records from before the Writer header. A record without that
// header keeps its state there, because message IDs depend on it.
func (l Ledger) Legacy() bool { return l == LedgerOf(0) }

// Decode returns the records of one of the topic's batches, without the state that the broker did not write there.
func (l Ledger) Decode(batch []byte, maxBytes int) ([]record.Record, error) {
	h, err := record.ParseHeader(batch)
	if err != nil {
		return nil, err
	}
	records, err := record.Decode(batch, maxBytes)
	own := Writer(h.ProducerID, h.BaseSequence).Value
	for i := range records {
		r := &records[i]
		writer, named := r.Header(writerHeader)
		if !bytes.Equal(writer, own) && (named || !l.Legacy()) {
			r.Headers = slices.DeleteFunc(r.Headers, carriesState)
		}
	}
	return records, err
}

func carriesState(h record.HeaderField) bool {
	return strings.HasPrefix(h.Key, HeaderPrefix) && !strings.HasPrefix(h.Key, PropertyPrefix)
}
