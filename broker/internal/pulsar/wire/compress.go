package wire

import (
	"bytes"
	"io"

	"github.com/klauspost/compress/zlib"
	"github.com/pierrec/lz4/v4"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Compression is the codec of a payload.
type Compression int32

// The codecs. LZ4 and Snappy are blocks without framing.
const (
	None Compression = iota
	LZ4
	Zlib
	Zstd
	Snappy
)

// Decompress returns exactly size bytes, unless c is None. The caller must limit size.
func (c Compression) Decompress(b []byte, size int) (out []byte, err error) {
	switch {
	case c == None:
		return b, nil
	case c < None || c > Snappy:
		return nil, malformed("unknown compression %d", c)
	case size == 0:
		return []byte{}, nil
	case c == LZ4:
		var n int
		out = make([]byte, size)
		n, err = lz4.UncompressBlock(b, out)
		out = out[:max(n, 0)]
	case c == Zlib:
		out, err = inflate(b, size)
	case c == Zstd:
		out, err = record.Decompress(record.Zstd, b, size)
	default:
		out, err = record.Decompress(record.Snappy, b, size)
	}
	if err != nil || len(out) != size {
		return nil, malformed("the payload does not decompress to %d bytes", size)
	}
	return out, nil
}

// inflate accepts a stream that was flushed but not finished, as the Java client writes it.
func inflate(b []byte, size int) ([]byte, error) {
	r, err := zlib.NewReader(bytes.NewReader(b))
	if err != nil {
		return nil, err
	}
	out := make([]byte, size+1)
	n, err := io.ReadFull(r, out)
	if err == io.ErrUnexpectedEOF {
		err = nil
	}
	return out[:n], err
}
