package datafile

// parquet-go recurses as deeply as a file's metadata is nested, and allocates what its counts and sizes say. A stack
// overflow or a failed allocation ends the process, and would then end each broker that takes the table over. So the
// footer and the headers are checked before parquet-go reads them.

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

const (
	// footerBytesMax limits the footer of a file that is read. An upsert table with a larger one keeps retrying.
	footerBytesMax = 64 << 20
	// footerPartsMax limits the row groups, columns and column chunks of a file.
	footerPartsMax = 1 << 20
	// A decoded footer takes about partBytes for each of those, and elementBytes for each element of a list.
	partBytes, elementBytes = 640, 32
	// ownFooterFactor bounds the ratio of that estimate to the length of a footer that Flotilla has written.
	ownFooterFactor = 40
	// trailerBytes follow the footer. They have its length, and the magic bytes.
	trailerBytes = 8
)

// These are fields of Parquet's FileMetaData.
const columnPath, leafTypePath, childrenPath, groupPath, chunkPath = 0x02, 0x0201, 0x0205, 0x04, 0x0401

// gzipFilterPath is a field that parquet-go adds to Parquet's BloomFilterHeader.
const gzipFilterPath = 0x0402

func within(what string, n, limit int64) error {
	if n < 0 || n > limit {
		return fmt.Errorf("the file has %d %s, and the limit is %d", n, what, limit)
	}
	return nil
}

// checkFooter leaves the footer in the reader's window.
func checkFooter(r *rangeReader) error {
	var trailer [trailerBytes]byte
	if _, err := r.ReadAt(trailer[:], r.file.Bytes-trailerBytes); err != nil {
		return err
	}
	if string(trailer[4:]) != "PAR1" {
		return errors.New("the file is encrypted, or is no Parquet file")
	}
	length := int64(binary.LittleEndian.Uint32(trailer[:]))
	if err := within("bytes in its footer", length, footerBytesMax); err != nil {
		return err
	}
	start := r.file.Bytes - trailerBytes - length
	if err := r.load(start, length+trailerBytes); err != nil {
		return err
	}
	counts := footerCounts{memoryMax: maxRangeBytes}
	if format.IsOwn(r.file.URI) { // Only the memory of its writer has limited the file's column chunks.
		counts.memoryMax = max(counts.memoryMax, ownFooterFactor*length)
	}
	_, err := walkThrift(r.window[start-r.start:][:length], counts.visit)
	return err
}

type footerCounts struct {
	parts, leaves, groups, elements int64
	memoryMax                       int64
	// open has the number of children that are yet to begin, for each column around the current one.
	open []int64
}

func (c *footerCounts) visit(path thriftPath, n int64) error {
	switch path {
	case listPath:
		c.elements += n
	case columnPath:
		c.beginColumn()
		c.elements += int64(len(c.open)) // Each column gets a list of the names around it.
	case leafTypePath:
		c.leaves++
	case childrenPath:
		c.open = append(c.open, n)
	case groupPath:
		c.groups++
	case chunkPath:
		c.parts++
	default:
		return nil
	}
	parts := c.groups + max(c.parts, c.leaves*c.groups)
	return cmp.Or(within("levels of columns", int64(len(c.open)), parquet.MaxColumnDepth),
		within("row groups, columns and column chunks", parts, footerPartsMax),
		within("bytes in its decoded footer", parts*partBytes+c.elements*elementBytes, c.memoryMax))
}

func (c *footerCounts) beginColumn() {
	c.parts++
	for len(c.open) > 0 && c.open[len(c.open)-1] <= 0 {
		c.open = c.open[:len(c.open)-1]
	}
	if len(c.open) > 0 {
		c.open[len(c.open)-1]--
	}
}

// walkHeader is walkThrift for the header at an offset. It may visit the first fields twice.
func (r *readAhead) walkHeader(offset int64, visit func(thriftPath, int64) error) (int, error) {
	if r.covers(offset, 0) {
		length, err := walkThrift(r.window[offset-r.start:], visit)
		if !errors.Is(err, io.ErrUnexpectedEOF) {
			return length, err
		}
	}
	if err := r.load(offset, min(readAheadBytes, r.end-offset)); err != nil {
		return 0, err
	}
	return walkThrift(r.window[offset-r.start:], visit)
}

// checkFilter checks the header of a Bloom filter. The offset 0 means that there is none. A compressed filter is not
// usable, because its header lacks the size after decompression.
func (r *readAhead) checkFilter(offset int64) (usable bool, err error) {
	if offset == 0 {
		return false, nil
	}
	usable = true
	_, err = r.walkHeader(offset, func(path thriftPath, _ int64) error {
		usable = usable && path != gzipFilterPath
		return nil
	})
	return usable, err
}
