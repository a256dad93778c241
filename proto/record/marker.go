package record

import (
	"encoding/binary"
	"fmt"
)

// Marker is a control batch that ends a producer's transaction in a partition (KIP-98). It is one record. Its key is a
// version and a type, its value a version and the coordinator's epoch; all of them are big-endian.
type Marker struct {
	ProducerID int64
	// ProducerEpoch is that of the transaction, or the next one (KIP-890): then the producer goes on with it, and with
	// sequence number 0.
	ProducerEpoch    int16
	Commit           bool
	CoordinatorEpoch int32
}

// The types of control records that end a transaction. Kafka has others, for its own metadata.
const (
	controlAbort  = 0
	controlCommit = 1

	markerKeySize   = 4
	markerValueSize = 6
)

// BuildMarker returns the batch. ms is its time, in Unix milliseconds.
func BuildMarker(m Marker, ms int64) []byte {
	kind := uint16(controlAbort)
	if m.Commit {
		kind = controlCommit
	}
	r := Record{Timestamp: ms, Key: make([]byte, markerKeySize), Value: make([]byte, markerValueSize)}
	binary.BigEndian.PutUint16(r.Key[2:], kind)
	binary.BigEndian.PutUint32(r.Value[2:], uint32(m.CoordinatorEpoch))
	body := bodySize(&r, ms, 0)
	b := appendRecord(make([]byte, HeaderSize, HeaderSize+varintSize(int64(body))+body), &r, body, 0, 0)
	putHeader(b, Header{
		Length: int32(len(b) - lengthOverhead), LeaderEpoch: -1, Attributes: attrTransactional | attrControl,
		BaseTimestamp: ms, MaxTimestamp: ms, ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch,
		BaseSequence: -1, Count: 1,
	})
	seal(b)
	return b
}

// ParseMarker reads a control batch. The error wraps ErrInvalid for one that does not end a transaction.
func ParseMarker(batch []byte) (Marker, error) {
	p, err := newParser(batch, len(batch))
	if err != nil {
		return Marker{}, err
	}
	h := p.header
	if !h.Attributes.IsControl() || !h.Attributes.IsTransactional() || h.Count != 1 || h.ProducerID < 0 ||
		h.ProducerEpoch < 0 {
		return Marker{}, fmt.Errorf("%w: not a transaction marker", ErrInvalid)
	}
	var r Record
	if err := p.next(&r); err != nil {
		return Marker{}, err
	}
	// Later versions only add to what is read here.
	if len(r.Key) < markerKeySize || len(r.Value) < markerValueSize {
		return Marker{}, fmt.Errorf("%w: marker with a key of %d and a value of %d bytes", ErrInvalid, len(r.Key),
			len(r.Value))
	}
	kind := binary.BigEndian.Uint16(r.Key[2:])
	if kind != controlAbort && kind != controlCommit {
		return Marker{}, fmt.Errorf("%w: control record of type %d", ErrInvalid, kind)
	}
	return Marker{
		ProducerID: h.ProducerID, ProducerEpoch: h.ProducerEpoch, Commit: kind == controlCommit,
		CoordinatorEpoch: int32(binary.BigEndian.Uint32(r.Value[2:])),
	}, nil
}
