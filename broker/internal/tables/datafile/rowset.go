package datafile

import (
	"encoding/binary"
	"iter"
	"math/bits"
)

// RowsMax limits the rows of a file for which a RowSet is made. Such a set takes 32 MiB.
const RowsMax = 1 << 28

// RowSet has a bit for each row of a file. A nil set is empty.
type RowSet []uint64

// NewRowSet returns an empty set for a file with that many rows.
func NewRowSet(rows int64) RowSet { return make(RowSet, (rows+63)/64) }

// Add adds the position of a row.
func (s RowSet) Add(row int64) { s[row>>6] |= 1 << (row & 63) }

// Has reports whether the set has a position.
func (s RowSet) Has(row int64) bool { return row>>6 < int64(len(s)) && s[row>>6]&(1<<(row&63)) != 0 }

// Count returns the number of positions.
func (s RowSet) Count() (n int64) {
	for _, word := range s {
		n += int64(bits.OnesCount64(word))
	}
	return n
}

// AddAll adds the positions of another set for the same file.
func (s RowSet) AddAll(other RowSet) {
	for i, word := range other {
		s[i] |= word
	}
}

// RemoveAll removes the positions of another set for the same file.
func (s RowSet) RemoveAll(other RowSet) {
	for i, word := range other {
		s[i] &^= word
	}
}

// All yields the positions in ascending order.
func (s RowSet) All() iter.Seq[int64] {
	return func(yield func(int64) bool) {
		for i, word := range s {
			for ; word != 0; word &= word - 1 {
				if !yield(int64(i)*64 + int64(bits.TrailingZeros64(word))) {
					return
				}
			}
		}
	}
}

// PackedRows holds a RowSet in about one byte for each position, or one bit for each row of the file if that is less.
// The zero value is empty.
type PackedRows struct {
	dense RowSet
	// gaps has the distance of each position from the one before, as a varint.
	gaps []byte
}

// Pack may keep the set, which must not change afterwards.
func (s RowSet) Pack() (p PackedRows) {
	if s.Count() > 8*int64(len(s)) {
		return PackedRows{dense: s}
	}
	var previous int64
	for row := range s.All() {
		p.gaps = binary.AppendUvarint(p.gaps, uint64(row-previous))
		previous = row
	}
	return p
}

// Empty reports whether there is no position.
func (p PackedRows) Empty() bool { return p.dense == nil && p.gaps == nil }

// MemoryBytes is the memory of the positions.
func (p PackedRows) MemoryBytes() int64 { return int64(8*cap(p.dense) + cap(p.gaps)) }

// Unpack returns a new set for a file with that many rows.
func (p PackedRows) Unpack(rows int64) RowSet {
	s := NewRowSet(rows)
	s.AddAll(p.dense)
	var row int64
	for rest := p.gaps; len(rest) > 0; {
		gap, size := binary.Uvarint(rest)
		row += int64(gap)
		s.Add(row)
		rest = rest[size:]
	}
	return s
}
