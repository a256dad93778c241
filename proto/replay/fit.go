package replay

import "github.com/flotilla-log/flotilla/proto/record"

// CompressionToFit returns a compression with which a batch of this record alone has at most maxBytes, or record.None
// if it finds none. It prefers gzip, which every client can read.
func CompressionToFit(r record.Record, maxBytes int) record.Compression {
	for _, c := range []record.Compression{record.Gzip, record.Zstd} {
		b := record.NewBuilder(record.BuilderOptions{Compression: c})
		if err := b.Append(r); err != nil {
			break
		}
		if batch, err := b.Build(); err == nil && len(batch) <= maxBytes {
			return c
		}
	}
	return record.None
}
