package record

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// Go's decoders take more than those of Java's client and of librdkafka. Such a batch would stop their consumers for
// ever, so ValidateRecords does not pass it. Decode and Recompress read it all the same.

// decompressPortable is decompress that fails with ErrCorrupt for what one of those clients cannot read.
func decompressPortable(memory []byte, c Compression, b []byte, limit int) ([]byte, error) {
	switch c {
	case Gzip:
		return readStream(memory, b, limit, &gzipMemberReaders)
	case Snappy:
		return decodeSnappy(b, limit, true)
	case LZ4:
		if !portableLZ4(b) {
			return nil, fmt.Errorf("%w: lz4: it is not one frame of independent blocks that have data", ErrCorrupt)
		}
	case Zstd:
		if !portableZstd(b) {
			return nil, fmt.Errorf("%w: zstd: the window is larger than %d bytes", ErrCorrupt, zstdWindowMax)
		}
	}
	return decompress(memory, c, b, limit)
}

var gzipMemberReaders = sync.Pool{New: func() any { return new(gzipMember) }}

// gzipMember reads gzip of one member. librdkafka passes over the records of further members, without an error.
type gzipMember struct {
	gz  gzip.Reader
	src io.Reader // an io.ByteReader, so gz does not read ahead
}

func (m *gzipMember) Reset(src io.Reader) error {
	m.src = src
	err := m.gz.Reset(src)
	m.gz.Multistream(false)
	return err
}

func (m *gzipMember) Read(p []byte) (int, error) {
	n, err := m.gz.Read(p)
	if errors.Is(err, io.EOF) {
		if more, _ := m.src.Read(make([]byte, 1)); more > 0 {
			return n, errors.New("gzip: bytes after the first member")
		}
	}
	return n, err
}

// The flags of an LZ4 frame, in the byte behind its magic.
const (
	lz4ContentChecksum = 1 << 2
	lz4ContentSize     = 1 << 3
	lz4BlockChecksum   = 1 << 4
	lz4Independent     = 1 << 5
)

// lz4Uncompressed is the highest bit of a block's size.
const lz4Uncompressed = 1 << 31

var lz4Magic = []byte{0x04, 0x22, 0x4d, 0x18}

// portableLZ4 says whether b is exactly one frame, of independent blocks. Only the last block may be without data, as
// Java's reader takes such a block for the end.
func portableLZ4(b []byte) bool {
	const header = 7 // magic, flags, block size, checksum
	if len(b) < header || !bytes.HasPrefix(b, lz4Magic) || b[4]&lz4Independent == 0 {
		return false
	}
	optional := func(flag byte, size int64) int64 {
		if b[4]&flag == 0 {
			return 0
		}
		return size
	}
	at, empty := header+optional(lz4ContentSize, 8), false
	for at+4 <= int64(len(b)) {
		size := binary.LittleEndian.Uint32(b[at:])
		if at += 4; size == 0 {
			return at+optional(lz4ContentChecksum, 4) == int64(len(b))
		}
		if empty {
			return false
		}
		empty = size == lz4Uncompressed || size == 1 // one compressed byte is a token without literals
		at += int64(size&^lz4Uncompressed) + optional(lz4BlockChecksum, 4)
	}
	return false
}

// zstdWindowMax is the largest window that Java's client takes, and that of level 22.
const zstdWindowMax = 128 << 20

// portableZstd says whether no frame has a larger window. It leaves damage to the decoder.
func portableZstd(b []byte) bool {
	for len(b) > 0 {
		var h zstd.Header
		if h.Decode(b) != nil {
			break
		}
		if h.WindowSize > zstdWindowMax {
			return false
		}
		b = b[zstdFrameSize(&h, b):]
	}
	return true
}
