package maintain

import (
	"cmp"
	"math/bits"
	"slices"
)

const (
	// The sizes in one tier differ by less than the factor tierWidth, so merging that many reaches a higher tier.
	tierBits  = 3
	tierWidth = 1 << tierBits

	// A quiet partition's file is left alone if it is larger than cheapBytes and has more than imbalanceMax times the
	// rows of all smaller files. Otherwise a few late records would cause a rewrite of the whole partition.
	cheapBytes   = 1 << 20
	imbalanceMax = 4
)

func tierOf(size int64) int { return (bits.Len64(uint64(max(size, 1))) - 1) / tierBits }

// batch has the inputs of one merge.
type batch struct {
	partition partition
	files     []candidate
}

func (b batch) bytes() (n int64) {
	for _, f := range b.files {
		n += f.bytes
	}
	return n
}

// within returns as much of b as the limits allow, and whether that is still worth a merge.
func (b batch) within(files int, bytes int64) (batch, bool) {
	for i, f := range b.files {
		bytes -= f.bytes
		if i == files || bytes < 0 {
			return batch{b.partition, b.files[:i]}, i >= tierWidth
		}
	}
	return b, true
}

// chooseBatches returns the merges that are worthwhile. Those that remove the most files for each byte come first.
func chooseBatches(partitions map[partition][]candidate, targetBytes int64) []batch {
	var batches []batch
	for p, files := range partitions {
		slices.SortFunc(files, func(a, b candidate) int {
			return cmp.Or(cmp.Compare(a.rows, b.rows), cmp.Compare(a.sequenceNumber, b.sequenceNumber))
		})
		choose := chooseQuiet
		if slices.ContainsFunc(files, func(f candidate) bool { return f.recent }) {
			choose = chooseActive
		}
		for _, run := range choose(files, targetBytes) {
			// Rows that keep their order keep the bounds of offsets and timestamps narrow.
			slices.SortFunc(run, func(a, b candidate) int { return cmp.Compare(a.sequenceNumber, b.sequenceNumber) })
			batches = append(batches, batch{p, run})
		}
	}
	cost := func(b batch) int64 { return b.bytes() / int64(len(b.files)-1) }
	slices.SortFunc(batches, func(a, b batch) int { return cmp.Compare(cost(a), cost(b)) })
	return batches
}

// chooseActive merges within tiers. Each row that it rewrites reaches a higher tier or a file that is no longer small.
// The files are sorted by rows.
func chooseActive(files []candidate, targetBytes int64) (runs [][]candidate) {
	for len(files) > 0 {
		end := 1
		for end < len(files) && tierOf(files[end].rows) == tierOf(files[0].rows) {
			end++
		}
		for _, run := range split(files[:end], targetBytes) {
			if len(run) >= tierWidth || (batch{files: run}).bytes() >= targetBytes {
				runs = append(runs, run)
			}
		}
		files = files[end:]
	}
	return runs
}

// chooseQuiet merges across tiers, and as few as two files. The files are sorted by rows.
func chooseQuiet(files []candidate, targetBytes int64) (runs [][]candidate) {
	for _, run := range split(files, targetBytes) {
		end, smallerRows := 0, int64(0)
		for i, f := range run {
			if f.bytes <= cheapBytes || f.rows <= imbalanceMax*smallerRows {
				end = i + 1
			}
			smallerRows += f.rows
		}
		if end >= 2 {
			runs = append(runs, run[:end])
		}
	}
	return runs
}

// split cuts files into runs that each fill one new file or have mergeFilesMax files, followed by the rest.
func split(files []candidate, targetBytes int64) (runs [][]candidate) {
	start, bytes := 0, int64(0)
	for i, f := range files {
		bytes += f.bytes
		if bytes >= targetBytes || i+1-start == mergeFilesMax || i+1 == len(files) {
			runs = append(runs, files[start:i+1])
			start, bytes = i+1, 0
		}
	}
	return runs
}
