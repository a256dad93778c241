package datafile

// A page expands twice: its codec decompresses it, and its encoding turns the result into values. boundedCodec keeps
// the first step within the size in the page's header. checkedPages checks that size, and the second step.

import (
	"cmp"
	"encoding/binary"
	"errors"
	"io"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	parquetformat "github.com/parquet-go/parquet-go/format"
)

const (
	pageValuesMax = 1 << 24
	// packedFactor is the most by which bit-packed data expands: one bit becomes an index of 32 bits.
	packedFactor = 32
	// smallPageBytes is the size up to which only a delta encoding can expand a page beyond maxRangeBytes. The content
	// of other small pages needs no check, which would decompress them a second time.
	smallPageBytes = maxRangeBytes / packedFactor
)

// checkedPages reads a column chunk, and returns no byte of a page that it has not checked.
type checkedPages struct {
	readAhead
	leaf      *parquet.Column
	valuesMax int64
	// held is shared by the columns that are read together. It counts the dictionary and the largest page of each.
	held    *int64
	largest int64
	// next is the offset of the first page that is not checked.
	next int64
}

// openPages returns the pages of a leaf in a row group. All pages must be read through it.
func openPages(window *rangeReader, file *parquet.File, group int, leaf *parquet.Column, valuesMax int64, held *int64,
) parquet.Pages {
	start, end := chunkRange(file, group, leaf)
	chunk := file.RowGroups()[group].ColumnChunks()[leaf.Index()].(*parquet.FileColumnChunk)
	return chunk.PagesFrom(&checkedPages{readAhead: readAhead{*window, end}, leaf: leaf, valuesMax: valuesMax,
		held: held, next: start})
}

func chunkRange(file *parquet.File, group int, leaf *parquet.Column) (start, end int64) {
	chunk := &file.Metadata().RowGroups[group].Columns[leaf.Index()].MetaData
	start = cmp.Or(chunk.DictionaryPageOffset, chunk.DataPageOffset)
	return start, start + chunk.TotalCompressedSize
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

// pageHeader adds what each type of page has in a field of its own.
type pageHeader struct {
	parquetformat.PageHeader
	values   int64
	encoding parquetformat.Encoding
	// start is the offset of the page's content.
	start int64
}

func (r *checkedPages) readHeader() (*pageHeader, error) {
	length, err := r.walkHeader(r.next, func(thriftPath, int64) error { return nil })
	if err != nil {
		return nil, err
	}
	h := &pageHeader{start: r.next + int64(length)}
	err = thrift.Unmarshal(new(thrift.CompactProtocol), r.window[r.next-r.start:][:length], &h.PageHeader)
	if err != nil {
		return nil, err
	}
	switch {
	case h.DictionaryPageHeader.Valid != (h.Type == parquetformat.DictionaryPage):
		return nil, errors.New("a page has the header of another type")
	case h.Type == parquetformat.DictionaryPage:
		h.values, h.encoding = int64(h.DictionaryPageHeader.V.NumValues), h.DictionaryPageHeader.V.Encoding
		if h.encoding == legacyDictionary {
			h.encoding = parquetformat.Plain
		}
	case h.Type == parquetformat.DataPageV2:
		h.values, h.encoding = int64(h.DataPageHeaderV2.V.NumValues), h.DataPageHeaderV2.V.Encoding
	default:
		h.values, h.encoding = int64(h.DataPageHeader.V.NumValues), h.DataPageHeader.V.Encoding
	}
	return h, cmp.Or(within("compressed bytes in a page", int64(h.CompressedPageSize), maxRangeBytes),
		within("bytes in a page", int64(h.UncompressedPageSize), maxRangeBytes),
		within("values in a page", h.values, r.valuesMax))
}

func (r *checkedPages) checkPage() error {
	h, err := r.readHeader()
	if err != nil {
		return err
	}
	size, err := r.decodedBytes(h)
	if err != nil {
		return err
	}
	if h.Type == parquetformat.DictionaryPage {
		*r.held += size
	} else if size > r.largest {
		*r.held += size - r.largest
		r.largest = size
	}
	if err := within("bytes in pages and dictionaries that are read together", *r.held, maxRangeBytes); err != nil {
		return err
	}
	r.next = h.start + int64(h.CompressedPageSize)
	return nil
}

// decodedBytes estimates the largest form of a page, without the few bytes that each of its declared values takes.
func (r *checkedPages) decodedBytes(h *pageHeader) (int64, error) {
	size := int64(max(h.CompressedPageSize, h.UncompressedPageSize))
	if t := r.leaf.Type(); t.Kind() == parquet.FixedLenByteArray {
		size = max(size, h.values*int64(t.Length()))
	}
	plainDictionary := h.Type == parquetformat.DictionaryPage && h.encoding == parquetformat.Plain
	if plainDictionary || size <= smallPageBytes && !isDelta(h.encoding) {
		return size, nil
	}
	levelBytes, data, err := r.content(h)
	if err != nil {
		return 0, err
	}
	// A level takes two bytes if it is a run of its own, and a value has two levels. The last run may be padded.
	if err := within("bytes of levels in a page", levelBytes, 4*h.values+1024); err != nil {
		return 0, err
	}
	expanded, err := expandedBytes(h.encoding, data, h.values)
	return max(size, 8*levelBytes, expanded), err
}

// content returns the size of a page's levels, and its encoded values.
func (r *checkedPages) content(h *pageHeader) (levelBytes int64, data []byte, err error) {
	data, err = r.bytesAt(h.start, int64(h.CompressedPageSize))
	if err != nil {
		return 0, nil, err
	}
	compressed := r.leaf.Compression().CompressionCodec() != parquetformat.Uncompressed
	if v2 := &h.DataPageHeaderV2.V; h.Type == parquetformat.DataPageV2 {
		levelBytes = int64(v2.RepetitionLevelsByteLength) + int64(v2.DefinitionLevelsByteLength)
		if err := within("bytes of levels in a page", levelBytes, int64(len(data))); err != nil {
			return 0, nil, err
		}
		data = data[levelBytes:]
		compressed = compressed && (v2.IsCompressed.V || !v2.IsCompressed.Valid)
	}
	if compressed {
		data, err = r.leaf.Compression().Decode(make([]byte, h.UncompressedPageSize), data)
	}
	if err != nil || h.Type != parquetformat.DataPage {
		return levelBytes, data, err
	}
	for range min(r.leaf.MaxRepetitionLevel(), 1) + min(r.leaf.MaxDefinitionLevel(), 1) {
		if len(data) < 4 || int64(binary.LittleEndian.Uint32(data)) > int64(len(data)-4) {
			return 0, nil, io.ErrUnexpectedEOF
		}
		length := int64(binary.LittleEndian.Uint32(data))
		levelBytes, data = levelBytes+length, data[4+length:]
	}
	return levelBytes, data, nil
}
