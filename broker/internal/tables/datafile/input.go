package datafile

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/parquet-go/parquet-go"
	parquetformat "github.com/parquet-go/parquet-go/format"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// tailBytes is how much of the end of a large input is read in the hope that it holds the footer.
const tailBytes = 256 << 10

// input is a file that Merge reads.
type input struct {
	reader *rangeReader
	file   *parquet.File
	// sources has an entry for each leaf of the layout.
	sources []source
	values  listCursor
	pace    func() error
}

// source says where the cells of a leaf are in an input.
type source struct {
	// leaf is the index of a leaf of the input.
	leaf int
	// ancestor is set if the input lacks the column. It is the innermost column around it that the input has. The
	// input's leaf is then any one below ancestor, whose levels tell where ancestor is null, empty or repeated.
	ancestor *column
}

// inputGroup is a row group of an input.
type inputGroup struct {
	rows    int64
	sources []source
	// cells are by the input's leaves.
	cells [][]byte
}

// recoverCorruption turns a panic of parquet-go, which trusts parts of a file, into an error.
func recoverCorruption(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("the file is corrupt: %v", cause)
	}
}

// openInput reads a file of at most wholeBytes with one request.
func openInput(ctx context.Context, cfg Config, l *layout, f format.DataFile, wholeBytes int64) (_ *input, err error) {
	defer recoverCorruption(&err)
	in := &input{reader: &rangeReader{ctx: ctx, files: cfg.Files, file: f},
		pace: func() error { return cfg.pace(ctx) }}
	in.file, err = openFooter(in.reader, wholeBytes)
	if err != nil {
		return nil, err
	}
	// firstLeaf has the index of a leaf at or below each column that the input has.
	firstLeaf := map[*column]int{l.root: 0}
	for _, c := range in.file.Root().Columns() {
		if err := matchInput(cfg, l, c, l.root, firstLeaf); err != nil {
			return nil, err
		}
	}
	in.sources = make([]source, len(l.leaves))
	for i, leaf := range l.leaves {
		for c := leaf; ; c = c.parent {
			if index, ok := firstLeaf[c]; ok {
				in.sources[i].leaf = index
				break
			}
			in.sources[i].ancestor = c.parent
		}
	}
	return in, nil
}

// openFooter reads the end of a file, or all of it if it has at most wholeBytes.
func openFooter(r *rangeReader, wholeBytes int64) (*parquet.File, error) {
	f := r.file
	length := f.Bytes
	if length > wholeBytes {
		length = min(length, tailBytes)
	}
	if err := r.load(f.Bytes-length, length); err != nil {
		return nil, err
	}
	if err := checkFooter(r); err != nil {
		return nil, err
	}
	file, err := parquet.OpenFile(r, f.Bytes, parquet.SkipMagicBytes(true), parquet.SkipPageIndex(true),
		parquet.SkipBloomFilters(true), boundedCodecs)
	if err != nil {
		return nil, err
	}
	var rows int64
	for _, group := range file.RowGroups() {
		if group.NumRows() < 0 || group.NumRows() > f.Rows {
			return nil, fmt.Errorf("a row group has %d rows, and the file's manifest says %d", group.NumRows(), f.Rows)
		}
		rows += group.NumRows()
	}
	if rows != f.Rows {
		return nil, fmt.Errorf("the file has %d rows, and its manifest says %d", rows, f.Rows)
	}
	return file, nil
}

// matchInput finds the columns of the layout for a column of an input and its parts, by field ID.
func matchInput(cfg Config, l *layout, from *parquet.Column, parent *column, firstLeaf map[*column]int) error {
	if !from.Repeated() {
		if from.ID() <= 0 {
			return fmt.Errorf("the column %q has no field ID", from.Name())
		}
		c := l.byID[from.ID()]
		if c == nil {
			if _, inSchema := cfg.Schema.FindTypeByID(from.ID()); inSchema {
				return fmt.Errorf("another program has changed the column %q", from.Name())
			}
			return nil // The column has been dropped.
		}
		if c.parent != parent || !holdsInput(c, from) {
			return fmt.Errorf("the column %q does not have the type that it has in the table", from.Name())
		}
		leaf := from
		for !leaf.Leaf() {
			leaf = leaf.Columns()[0]
		}
		firstLeaf[c], parent = leaf.Index(), c
	}
	for _, part := range from.Columns() {
		if err := matchInput(cfg, l, part, parent, firstLeaf); err != nil {
			return err
		}
	}
	return nil
}

func holdsInput(c *column, from *parquet.Column) bool {
	sameLevels := from.MaxDefinitionLevel() == int(c.definition) && from.MaxRepetitionLevel() == int(c.repetition)
	if !sameLevels || from.Leaf() != (len(c.parts) == 0) {
		return false
	}
	if !from.Leaf() {
		return true
	}
	if d := decimalOf(from.Type()); d != nil {
		return columns.Holds(&c.Type, &typed.Type{Kind: typed.Decimal, Precision: int(d.Precision), Scale: int(d.Scale)})
	}
	switch kind := from.Type().Kind(); {
	case kind == parquet.Int32 && c.Kind == typed.Long, kind == parquet.Float && c.Kind == typed.Double:
		return true
	default:
		return c.Kind != typed.Decimal && kind == leafNode(&c.Type).Type().Kind()
	}
}

func decimalOf(t parquet.Type) *parquetformat.DecimalType {
	logical := t.LogicalType()
	if logical == nil {
		return nil
	}
	d, _ := logical.Value.(*parquetformat.DecimalType)
	return d
}

// memory estimates the footer and the window.
func (in *input) memory() int64 {
	metadata, window := in.file.Metadata(), int64(len(in.reader.window))
	for _, group := range metadata.RowGroups {
		window = max(window, group.TotalCompressedSize)
	}
	return window + int64(len(metadata.Schema)*(len(metadata.RowGroups)+1))*chunkMetadataBytes
}

// cellBytes estimates the cells of a column chunk.
func cellBytes(chunk *parquetformat.ColumnMetaData) int64 {
	size := chunk.TotalUncompressedSize + 3*chunk.NumValues
	if chunk.Type == parquetformat.Boolean {
		size += chunk.NumValues
	}
	return size
}

// groupMemory estimates the result of readGroup.
func (in *input) groupMemory(index int) int64 {
	const entryBytes = 24 // of sources and of cells
	chunks := in.file.Metadata().RowGroups[index].Columns
	size := int64(len(in.sources)+len(chunks)) * entryBytes
	for i := range chunks {
		size += cellBytes(&chunks[i].MetaData)
	}
	return size
}

func (in *input) readGroup(index int) (_ inputGroup, err error) {
	defer recoverCorruption(&err)
	metadata := &in.file.Metadata().RowGroups[index]
	for i := range metadata.Columns {
		chunk := &metadata.Columns[i].MetaData
		err := cmp.Or(within("bytes in a column chunk", chunk.TotalUncompressedSize, maxRangeBytes),
			within("values in a column chunk", chunk.NumValues, maxRangeBytes))
		if err != nil {
			return inputGroup{}, err
		}
	}
	if size := in.groupMemory(index); size > maxRangeBytes {
		return inputGroup{}, fmt.Errorf("a row group has %d bytes, and the limit is %d", size, maxRangeBytes)
	}
	if err := in.reader.load(metadata.FileOffset, metadata.TotalCompressedSize); err != nil {
		return inputGroup{}, err
	}
	group := inputGroup{rows: metadata.NumRows, sources: in.sources}
	for i, leaf := range appendLeaves(nil, in.file.Root()) {
		cells, err := in.readChunk(index, leaf)
		if err != nil {
			return inputGroup{}, fmt.Errorf("read column %d of row group %d: %w", i, index, err)
		}
		group.cells = append(group.cells, cells)
	}
	return group, nil
}

func appendLeaves(leaves []*parquet.Column, c *parquet.Column) []*parquet.Column {
	if c.Leaf() {
		return append(leaves, c)
	}
	for _, part := range c.Columns() {
		leaves = appendLeaves(leaves, part)
	}
	return leaves
}

// readChunk returns at most cellBytes, which is enough for the plain encoding that Writers use.
func (in *input) readChunk(group int, leaf *parquet.Column) ([]byte, error) {
	chunk := &in.file.Metadata().RowGroups[group].Columns[leaf.Index()].MetaData
	pages := openPages(in.reader, in.file, group, leaf, chunk.NumValues, new(int64))
	r := &in.values
	*r = listCursor{column: &columnCursor{pages: pages}}
	defer r.column.close()
	size, isDecimal := cellBytes(chunk), decimalOf(leaf.Type()) != nil
	cells := make([]byte, 0, size)
	for left := chunk.NumValues; ; {
		err := r.fill()
		ended := errors.Is(err, io.EOF)
		switch {
		case ended && left == 0:
			return cells, nil
		case ended || left < 0:
			return nil, errors.New("the pages have another number of values than the footer")
		case err != nil:
			return nil, err
		}
		for _, v := range r.unread {
			if v.RepetitionLevel() > leaf.MaxRepetitionLevel() || v.DefinitionLevel() > leaf.MaxDefinitionLevel() {
				return nil, errors.New("a value has a higher level than its column allows")
			}
			cells = appendValue(cells, v, isDecimal)
			if int64(len(cells)) > size {
				return nil, fmt.Errorf("the values take more than the %d bytes that the footer implies", size)
			}
		}
		left -= int64(len(r.unread))
		if err := in.pace(); err != nil {
			return nil, err
		}
	}
}

func appendValue(cells []byte, v parquet.Value, isDecimal bool) []byte {
	repetition, definition := byte(v.RepetitionLevel()), byte(v.DefinitionLevel())
	if v.IsNull() {
		return appendNull(cells, repetition, definition)
	}
	var unscaled [8]byte
	switch v.Kind() {
	case parquet.Boolean:
		return appendCell(cells, repetition, definition, []byte{v.Byte()})
	case parquet.Int32:
		if isDecimal {
			return appendCell(cells, repetition, definition, binary.BigEndian.AppendUint32(unscaled[:0], v.Uint32()))
		}
		return appendCell32(cells, repetition, definition, v.Uint32())
	case parquet.Int64:
		if isDecimal {
			return appendCell(cells, repetition, definition, binary.BigEndian.AppendUint64(unscaled[:0], v.Uint64()))
		}
		return appendCell64(cells, repetition, definition, v.Uint64())
	case parquet.Float:
		return appendCell32(cells, repetition, definition, math.Float32bits(v.Float()))
	case parquet.Double:
		return appendCell64(cells, repetition, definition, math.Float64bits(v.Double()))
	}
	return appendCell(cells, repetition, definition, v.ByteArray())
}

// copyTo writes the group's rows of the writer's leaf.
func (g *inputGroup) copyTo(w *columnWriter) {
	s := g.sources[w.leaf.first]
	cells := g.cells[s.leaf]
	if s.ancestor == nil {
		w.addCells(cells)
		return
	}
	// The missing column is null once for each value of its ancestor, which is a struct or the row.
	for rest := cells; len(rest) > 0; {
		_, size := firstCell(rest)
		if rest[0] <= s.ancestor.repetition {
			w.add(rest[0], min(rest[1], s.ancestor.definition), nil)
		}
		rest = rest[size:]
	}
}
