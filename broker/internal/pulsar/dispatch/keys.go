package dispatch

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/stored"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

// hashOf returns the hash that Pulsar's sticky ranges refer to. A message without a key goes by its producer
// and sequence ID.
func hashOf(r *record.Record) uint16 {
	key, ok := r.Header(pulsar.OrderingKeyHeader)
	if !ok {
		key = r.Key
	}
	if key == nil {
		var m wire.Metadata
		stored.Origin(r, &m)
		key = strconv.AppendInt([]byte(m.Producer+"-"), m.Sequence, 10)
	}
	return max(uint16(murmur3(key)), 1) // Pulsar reserves 0
}

// murmur3 is the 32-bit MurmurHash3 with seed 0.
func murmur3(b []byte) (h uint32) {
	scramble := func(b []byte) uint32 {
		return bits.RotateLeft32(binary.LittleEndian.Uint32(b)*0xcc9e2d51, 15) * 0x1b873593
	}
	size := uint32(len(b))
	for ; len(b) >= 4; b = b[4:] {
		h = bits.RotateLeft32(h^scramble(b), 13)*5 + 0xe6546b64
	}
	var tail [4]byte
	copy(tail[:], b)
	return mix(h ^ scramble(tail[:]) ^ size)
}

func mix(h uint32) uint32 {
	h = (h ^ h>>16) * 0x85ebca6b
	h = (h ^ h>>13) * 0xc2b2ae35
	return h ^ h>>16
}

// ownerOf returns the Key_Shared consumer of a hash, or nil. Rendezvous hashing moves only the keys of a consumer that
// joins or leaves.
func (s *subscription) ownerOf(hash uint16) (owner *consumer) {
	var best uint32
	for _, c := range s.consumers {
		if c.req.Sticky {
			if c.covers(hash) {
				return c
			}
		} else if score := mix(mix(uint32(c.number)) ^ uint32(hash)); score >= best {
			owner, best = c, score
		}
	}
	return owner
}

func (c *consumer) covers(hash uint16) bool {
	return slices.ContainsFunc(c.req.Ranges,
		func(r pulsar.HashRange) bool { return r.Start <= int32(hash) && int32(hash) <= r.End })
}

// checkRanges sorts its argument.
func checkRanges(ranges []pulsar.HashRange) error {
	slices.SortFunc(ranges, func(a, b pulsar.HashRange) int { return cmp.Compare(a.Start, b.Start) })
	for i, r := range ranges {
		switch {
		case r.Start < 0 || r.End < r.Start || r.End > math.MaxUint16:
			return api.Errorf(pulsar.CodeRanges, "[%d, %d] is not a range within [0, 65535]", r.Start, r.End)
		case i > 0 && r.Start <= ranges[i-1].End:
			return api.Errorf(pulsar.CodeRanges, "hash range [%d, %d] overlaps another", r.Start, r.End)
		}
	}
	return nil
}
