package datafile

import "encoding/binary"

// A shredded row is a sequence of cells, each after the index of its leaf in two bytes.
const indexBytes = 2

// rowBuffer holds the rows for a row group. It sorts their cells by leaf a block at a time, while they are still in the
// processor's cache.
type rowBuffer struct {
	blocks []block
	// recent has the shredded rows that follow the blocks.
	recent []byte
	rows   int64
	// size counts the bytes of the shredded rows, and capacity those that are allocated.
	size, capacity int64
}

// block has the cells of some rows, sorted by leaf.
type block struct {
	cells []byte
	// ends has the position after each leaf's cells.
	ends []uint32
}

func (b *block) leaf(index int) []byte {
	if index == 0 {
		return b.cells[:b.ends[0]]
	}
	return b.cells[b.ends[index-1]:b.ends[index]]
}

func (r *rowBuffer) add(row []byte, leaves int) {
	r.rows++
	r.size += int64(len(row))
	if len(r.recent)+len(row) > chunkBytes {
		r.seal(leaves)
	}
	if len(row) > chunkBytes {
		r.addBlock(row, leaves)
		return
	}
	before := cap(r.recent)
	r.recent = append(r.recent, row...)
	r.capacity += int64(cap(r.recent) - before)
}

// seal makes a block of the recent rows.
func (r *rowBuffer) seal(leaves int) {
	if len(r.recent) > 0 {
		r.addBlock(r.recent, leaves)
		r.recent = r.recent[:0]
	}
}

func (r *rowBuffer) addBlock(rows []byte, leaves int) {
	// next has first the size of each leaf's cells, and then the position of its next cell.
	next := make([]uint32, leaves)
	for rest := rows; len(rest) > 0; {
		_, size := firstCell(rest[indexBytes:])
		next[binary.LittleEndian.Uint16(rest)] += uint32(size)
		rest = rest[indexBytes+size:]
	}
	var total uint32
	for i, size := range next {
		next[i] = total
		total += size
	}
	// Unlike make, append shows how far the allocator has rounded up.
	cells := append([]byte(nil), make([]byte, total)...)
	for rest := rows; len(rest) > 0; {
		leaf := binary.LittleEndian.Uint16(rest)
		_, size := firstCell(rest[indexBytes:])
		copy(cells[next[leaf]:], rest[indexBytes:indexBytes+size])
		next[leaf] += uint32(size)
		rest = rest[indexBytes+size:]
	}
	r.blocks = append(r.blocks, block{cells: cells, ends: next})
	r.capacity += int64(cap(cells) + 4*len(next))
}
