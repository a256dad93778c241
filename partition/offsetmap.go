package partition

import (
	"crypto/sha256"
	"encoding/binary"
	"math/bits"

	"github.com/flotilla-log/flotilla/proto/record"
)

// offsetMap holds the newest offset of each key, in a fixed amount of memory. A key is known by the first 16 bytes of
// its SHA-256, so that nobody can make two keys that are taken for one. It is a hash table with linear probing.
type offsetMap struct {
	slots []offsetSlot
	free  int // how many more keys there is room for

	// replaced has a bit for each offset from first on, as far as it reaches: a newer record has the same key. Most
	// records that a pass asks about are among these, and a bit costs neither a hash nor a miss in the processor's cache.
	first    record.Offset
	replaced []byte
}

type offsetSlot struct {
	key  keyHash
	next record.Offset // after the newest record; 0: the slot is free
}

type keyHash [16]byte

const (
	offsetSlotBytes = 24 + 1 // with its byte of replaced
	// offsetMapLoad is the share of slots that are used at the most, in percent.
	offsetMapLoad = 75
)

func hashKey(key []byte) (h keyHash) {
	sum := sha256.Sum256(key)
	copy(h[:], sum[:])
	return h
}

// newOffsetMap makes room for the keys of all records between two offsets, or for as many as fit into so many bytes.
func newOffsetMap(from, to record.Offset, bytes int64) *offsetMap {
	slots := max(min(int64(to-from)*100/offsetMapLoad+2, bytes/offsetSlotBytes), 2)
	return &offsetMap{slots: make([]offsetSlot, slots), free: max(int(slots*offsetMapLoad/100), 1),
		first: from, replaced: make([]byte, slots)}
}

// bit finds a record in replaced; nil: it is not there.
func (m *offsetMap) bit(offset record.Offset) (in *byte, mask byte) {
	i := int64(offset - m.first)
	if i < 0 || i/8 >= int64(len(m.replaced)) {
		return nil, 0
	}
	return &m.replaced[i/8], 1 << (i % 8)
}

// find returns the slot of a key, or the free one where it belongs. There always is a free one.
func (m *offsetMap) find(key keyHash) *offsetSlot {
	i, _ := bits.Mul64(binary.LittleEndian.Uint64(key[:]), uint64(len(m.slots)))
	for m.slots[i].next != 0 && m.slots[i].key != key {
		if i++; i == uint64(len(m.slots)) {
			i = 0
		}
	}
	return &m.slots[i]
}

// put notes a record, of which the offset is larger than those before. It returns false if there is no room for another
// key.
func (m *offsetMap) put(h keyHash, offset record.Offset) bool {
	slot := m.find(h)
	if slot.next == 0 {
		if m.free == 0 {
			return false
		}
		m.free--
		slot.key = h
	} else if in, mask := m.bit(slot.next - 1); in != nil {
		*in |= mask
	}
	slot.next = offset + 1
	return true
}

// superseded says whether there is a newer record with the same key. The record was put, or is before first.
func (m *offsetMap) superseded(r *record.Record) bool {
	if in, mask := m.bit(r.Offset); in != nil {
		return *in&mask != 0
	}
	return m.find(hashKey(r.Key)).next > r.Offset+1
}
