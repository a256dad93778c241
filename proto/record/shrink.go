package record

import (
	"bytes"
	"io"
	"math/bits"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// Shrink compresses a whole batch again with the same codec, at a higher level and with the largest blocks or window
// that all Kafka clients read. It returns the batch itself unless the result is smaller. limit bounds the decompressed
// records in bytes.
//
// Shrink is slow. It is meant for a batch that Filter made too large, because the producer had used stronger settings
// than Compress does.
func Shrink(batch []byte, limit int) ([]byte, error) {
	h, err := parseWhole(batch)
	if err != nil || h.Attributes.Compression() == None {
		return batch, err
	}
	records, err := Decompress(h.Attributes.Compression(), batch[HeaderSize:], limit)
	if err != nil {
		return nil, err
	}
	buf := bytes.NewBuffer(make([]byte, HeaderSize))
	if err := compressStrongly(buf, h.Attributes.Compression(), records); err != nil || buf.Len() >= len(batch) {
		return batch, err
	}
	out := buf.Bytes()
	h.Length = int32(len(out) - lengthOverhead)
	putHeader(out, h)
	seal(out)
	return out, nil
}

func compressStrongly(out io.Writer, c Compression, b []byte) (err error) {
	var w io.WriteCloser
	switch c {
	case Snappy: // one raw block, as librdkafka writes it
		_, err = out.Write(s2.EncodeSnappyBetter(nil, b))
		return err
	case Gzip:
		w, err = gzip.NewWriterLevel(out, gzip.BestCompression)
	case LZ4:
		lw := lz4.NewWriter(out)
		w, err = lw, lw.Apply(lz4.BlockSizeOption(lz4.Block4Mb), lz4.ChecksumOption(false),
			lz4.CompressionLevelOption(lz4.Level1))
	default:
		window := max(zstd.MinWindowSize, 1<<min(bits.Len(uint(len(b))), zstdWindowBits))
		w, err = zstd.NewWriter(out, zstd.WithEncoderLevel(zstd.SpeedBetterCompression), zstd.WithWindowSize(window),
			zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false))
	}
	if err != nil {
		return err
	}
	if _, err := w.Write(b); err != nil {
		return err
	}
	return w.Close()
}
