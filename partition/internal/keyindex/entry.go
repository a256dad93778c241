package keyindex

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/flotilla-log/flotilla/proto/record"
)

const hashBits = 48

// Hash is the hash of a key. It is part of the file format.
func Hash(key []byte) uint64 { return xxhash.Sum64(key) >> (64 - hashBits) }

// Entry says that the record at an offset has a key with this hash.
type Entry struct {
	Hash   uint64
	Offset record.Offset
}

const (
	entryBytes       = 16
	insertionSortMax = 16
)

func compare(a, b Entry) int {
	if a.Hash != b.Hash {
		return cmp.Compare(a.Hash, b.Hash)
	}
	return cmp.Compare(a.Offset, b.Offset)
}

// sorted returns a copy in the order of a run. The offsets of each hash must ascend already. Hashes are uniform, so a
// counting sort by their top bits leaves little for an insertion sort.
func sorted(entries []Entry) []Entry {
	width := bits.Len(uint(len(entries) / 2))
	shift, ends := hashBits-width, make([]int32, 1<<width)
	for _, e := range entries {
		ends[e.Hash>>shift]++
	}
	var at int32
	for i, n := range ends {
		ends[i], at = at, at+n
	}
	out := make([]Entry, len(entries))
	for _, e := range entries {
		end := &ends[e.Hash>>shift]
		out[*end] = e
		*end++
	}
	at = 0
	for _, end := range ends {
		if end-at > insertionSortMax {
			slices.SortFunc(out[at:end], compare)
		}
		at = end
	}
	for i, e := range out {
		for ; i > 0 && out[i-1].Hash > e.Hash; i-- {
			out[i] = out[i-1]
		}
		out[i] = e
	}
	return out
}
