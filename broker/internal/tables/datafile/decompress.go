package datafile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"sync"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	parquetformat "github.com/parquet-go/parquet-go/format"
	"github.com/pierrec/lz4/v4"
)

// boundedCodecs replaces all codecs of parquet-go, which grow their output for as long as the input yields more.
var boundedCodecs = parquet.FileCompressionCodecs(
	&boundedCodec{&parquet.Snappy, decodeSnappy},
	&boundedCodec{&parquet.Gzip, decodeGzip},
	&boundedCodec{&parquet.Brotli, decodeBrotli},
	&boundedCodec{&parquet.Zstd, decodeZstd},
	&boundedCodec{&parquet.Lz4Raw, lz4.UncompressBlock},
	&boundedCodec{parquet.LookupCompressionCodec(parquetformat.Lz4), decodeHadoopLZ4},
)

// boundedCodec decompresses into the buffer that parquet-go passes, whose length is the size in the page's header.
type boundedCodec struct {
	compress.Codec
	// decode returns the length of the output, and fails if that does not fit dst.
	decode func(src, dst []byte) (int, error)
}

func (c *boundedCodec) Decode(dst, src []byte) ([]byte, error) {
	if len(src) == 0 { // A version 2 page may have only nulls.
		return dst[:0], nil
	}
	if dst == nil { // The assembly code of lz4 would write to the address 0.
		dst = []byte{}
	}
	n, err := c.decode(src, dst[:len(dst):len(dst)])
	if err != nil {
		// The cause is not wrapped, because callers take io.EOF for the end of the column.
		return nil, fmt.Errorf("a %s page is corrupt, or has more than the %d bytes that its header declares: %v", c,
			len(dst), err)
	}
	return dst[:n], nil
}

func decodeSnappy(src, dst []byte) (int, error) {
	n, err := snappy.DecodedLen(src)
	if err != nil {
		return 0, err
	}
	if n > len(dst) {
		return 0, io.ErrShortBuffer
	}
	out, err := snappy.Decode(dst, src)
	return copy(dst, out), err
}

func decodeGzip(src, dst []byte) (int, error) {
	r, err := gzip.NewReader(bytes.NewReader(src))
	if err != nil {
		return 0, err
	}
	return readInto(r, dst)
}

func decodeBrotli(src, dst []byte) (int, error) {
	return readInto(brotli.NewReader(bytes.NewReader(src)), dst)
}

// readInto reads a stream to its end.
func readInto(r io.Reader, dst []byte) (int, error) {
	w := fixedWriter{dst}
	n, err := io.Copy(&w, r)
	return int(n), err
}

type fixedWriter struct{ free []byte }

func (w *fixedWriter) Write(p []byte) (int, error) {
	if len(p) > len(w.free) {
		return 0, io.ErrShortBuffer
	}
	n := copy(w.free, p)
	w.free = w.free[n:]
	return n, nil
}

var zstdDecoders sync.Pool

func decodeZstd(src, dst []byte) (int, error) {
	decoder, ok := zstdDecoders.Get().(*zstd.Decoder)
	if !ok {
		var err error
		decoder, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true))
		if err != nil {
			return 0, err
		}
	}
	defer zstdDecoders.Put(decoder)
	out, err := decoder.DecodeAll(src, dst[:0])
	if len(out) > len(dst) {
		return 0, io.ErrShortBuffer
	}
	return copy(dst, out), err
}

// decodeHadoopLZ4 reads blocks that each follow their original and their compressed length. Some programs write one
// bare block under the same codec.
func decodeHadoopLZ4(src, dst []byte) (int, error) {
	const lengthsBytes = 8
	rest, total := src, 0
	for len(rest) >= lengthsBytes {
		original, stored := int64(binary.BigEndian.Uint32(rest)), int64(binary.BigEndian.Uint32(rest[4:]))
		if stored > int64(len(rest)-lengthsBytes) {
			break
		}
		n, err := lz4.UncompressBlock(rest[lengthsBytes:][:stored], dst[total:])
		if err != nil || int64(n) != original {
			break
		}
		rest, total = rest[lengthsBytes+stored:], total+n
	}
	if len(rest) > 0 {
		return lz4.UncompressBlock(src, dst)
	}
	return total, nil
}
