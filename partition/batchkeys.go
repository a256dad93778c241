package partition

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/partition/internal/keyindex"
	"github.com/flotilla-log/flotilla/proto/record"
)

// batchKeys collects the hashes of a batch's keys while the leader validates the records. A batch without it, from
// before the index was enabled, may have any key. So may a batch that is compressed to less than a byte per key.
type batchKeys struct {
	hashes    []uint32 // its capacity is the limit
	overflow  bool
	condition *KeyCondition
	otherKey  bool // a record lacks the condition's key
	next      record.Visitor
}

func shortHash(key []byte) uint32 { return uint32(keyindex.Hash(key)) }

// visitorFor returns what has to see the records of an append. Both results may be nil.
func visitorFor(s *Settings, req AppendRequest) (record.Visitor, *batchKeys) {
	if !s.KeyIndex && req.IfKey == nil {
		return req.Check, nil
	}
	limit := max(min(record.CountOf(req.Batch), len(req.Batch), s.MaxMessageBytes), 0)
	k := &batchKeys{hashes: make([]uint32, 0, limit), condition: req.IfKey, next: req.Check}
	return k, k
}

// Visit implements record.Visitor.
func (k *batchKeys) Visit(index int32, key, value []byte, headers record.RawHeaders) {
	if k.next != nil {
		k.next.Visit(index, key, value, headers)
	}
	if index == 0 {
		k.hashes, k.overflow, k.otherKey = k.hashes[:0], false, false
	}
	if k.condition != nil && (key == nil || !bytes.Equal(key, k.condition.Key)) {
		k.otherKey = true
	}
	switch hash, n := shortHash(key), len(k.hashes); {
	case key == nil, n > 0 && k.hashes[n-1] == hash:
	case n == cap(k.hashes):
		k.overflow = true
	default:
		k.hashes = append(k.hashes, hash)
	}
}

// validate checks that a condition makes sense for the batch.
func (k *batchKeys) validate() error {
	switch {
	case k == nil || k.condition == nil:
	case k.condition.Key == nil:
		return fmt.Errorf("%w: the condition's key is null", record.ErrInvalid)
	case k.condition.Last < NoOffset:
		return fmt.Errorf("%w: the key's last offset cannot be %d", record.ErrInvalid, k.condition.Last)
	case k.otherKey:
		return fmt.Errorf("%w: all records of a conditional append must have the condition's key", record.ErrInvalid)
	}
	return nil
}

func (k *batchKeys) known() bool { return k != nil && !k.overflow }

func (k *batchKeys) mayHave(hash uint32) bool { return !k.known() || slices.Contains(k.hashes, hash) }
