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
)

const (
	// footerBytesMax limits the footer of a file that is read. An upsert table with a larger one keeps retrying.
	footerBytesMax = 64 << 20
	// footerPartsMax limits the row groups, columns and column chunks of a file.
	footerPartsMax = 1 << 20
	pageValuesMax  = 1 << 24
	// trailerBytes follow the footer. They have its length, and the magic bytes.
	trailerBytes = 8
)

// These are fields of Parquet's FileMetaData.
const columnPath, leafTypePath, childrenPath, groupPath, chunkPath = 0x02, 0x0201, 0x0205, 0x04, 0x0401

// These are fields of Parquet's PageHeader.
const pageBytesPath, storedBytesPath, valuesPath, entriesPath, valuesV2Path = 0x02, 0x03, 0x0501, 0x0701, 0x0801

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
	_, err := walkThrift(r.window[start-r.start:][:length], new(footerCounts).visit)
	return err
}

type footerCounts struct {
	parts, leaves, groups int64
	// open has the number of children that are yet to begin, for each column around the current one.
	open []int64
}

func (c *footerCounts) visit(path thriftPath, n int64) error {
	switch path {
	case columnPath:
		c.beginColumn()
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
	return cmp.Or(within("levels of columns", int64(len(c.open)), parquet.MaxColumnDepth),
		within("row groups, columns and column chunks", c.groups+max(c.parts, c.leaves*c.groups), footerPartsMax))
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

// checkFilter checks the header of a Bloom filter. The offset 0 means that there is none.
func (r *readAhead) checkFilter(offset int64) error {
	if offset == 0 {
		return nil
	}
	_, err := r.walkHeader(offset, func(thriftPath, int64) error { return nil })
	return err
}

// checkedPages reads a column chunk, and returns no byte of a page whose header it has not checked.
type checkedPages struct {
	readAhead
	// next is the offset of the first header that is not checked.
	next int64
}

func (r *checkedPages) ReadAt(p []byte, offset int64) (int, error) {
	n, err := r.readAhead.ReadAt(p, offset)
	for err == nil && r.next < offset+int64(n) {
		err = r.checkPage()
	}
	if err != nil {
		return 0, err
	}
	return n, nil
}

func (r *checkedPages) checkPage() error {
	var stored int64
	length, err := r.walkHeader(r.next, func(path thriftPath, n int64) error {
		switch path {
		case storedBytesPath:
			stored = n
			return within("compressed bytes in a page", n, maxRangeBytes)
		case pageBytesPath:
			return within("bytes in a page", n, maxRangeBytes)
		case valuesPath, entriesPath, valuesV2Path:
			return within("values in a page", n, pageValuesMax)
		}
		return nil
	})
	if err == nil {
		r.next += int64(length) + stored
	}
	return err
}
