package datafile

const (
	defaultMemoryBytes = 64 << 20
	defaultFileBytes   = 32 << 20

	// pageBytes is the size of a page before compression. With its last batch, a page usually fits one block of zstd,
	// which the encoder compresses without copying it.
	pageBytes = 96 << 10
	// The limits of the bytes of cells in a row group.
	minGroupBytes, maxGroupBytes = 256 << 10, 8 << 20
)

// The memory that parquet-go and zstd take. TestMemory checks these figures.
const (
	// codecBytes covers an encoder or a decoder, and the buffers of the column that is being written.
	codecBytes = 3 << 20
	// groupLeafBytes is what each leaf takes while a row group is being written.
	groupLeafBytes = 11 << 10
	// fileLeafBytes is what each leaf takes in an open file, and in the layout.
	fileLeafBytes = 2560
	// chunkMetadataBytes is what each leaf of each row group takes in an open file, until its footer is written.
	chunkMetadataBytes = 1280
	// partitionBytes is what a partition takes besides its key and its rows.
	partitionBytes = 256
)

// budget divides Config.MemoryBytes. At any time, at most one row group is being written or one file uploaded, and the
// budget keeps a reserve for that.
type budget struct {
	// leaves counts each group around a leaf as an eighth of a leaf.
	leaves                 int64
	memoryBytes, fileBytes int64
	// groupBytes is the size of the cells at which they become a row group.
	groupBytes int64
}

func newBudget(cfg Config, l *layout) budget {
	enclosing := 0
	for _, leaf := range l.leaves {
		enclosing += len(leaf.path) - 1
	}
	b := budget{leaves: int64(len(l.leaves) + enclosing/8), memoryBytes: cfg.MemoryBytes, fileBytes: cfg.FileBytes}
	if b.memoryBytes <= 0 {
		b.memoryBytes = defaultMemoryBytes
	}
	if b.fileBytes <= 0 {
		b.fileBytes = defaultFileBytes
	}
	b.groupBytes = min(max((b.memoryBytes-b.reserve(0))/8, minGroupBytes), maxGroupBytes, b.fileBytes)
	// With less than this, every row would become a file.
	b.memoryBytes = max(b.memoryBytes, b.reserve(0)+b.fileMemory(0, 2)+4*minGroupBytes)
	return b
}

// fileMemory is the memory of an open file.
func (b *budget) fileMemory(capacity int64, groups int) int64 {
	return capacity + b.leaves*(fileLeafBytes+int64(groups)*chunkMetadataBytes)
}

// reserve is the memory for the next step, if the largest open file has the size. A row group may be as large as
// its cells, and may open a file. An upload needs a second copy of the file.
func (b *budget) reserve(largestFile int64) int64 {
	fixed := codecBytes + b.leaves*fileLeafBytes
	return fixed + b.fileMemory(b.groupBytes, 1) + max(b.leaves*groupLeafBytes+b.groupBytes/4, largestFile)
}
