package datafile

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

const (
	// The columns of up to fetchGroupsMax row groups are requested at once, within fetchBytesMax in all.
	fetchGroupsMax, fetchBytesMax = 8, 3 << 20
	// readAheadBytes is the size of the requests for each column of a larger row group.
	readAheadBytes = 1 << 20
)

var errNoColumn = errors.New("the file lacks a column")

// projection reads some primitive columns outside lists and maps, from a Parquet file of any program. It holds one page
// and the dictionary of each column, however large a row group is. Its callers need recoverCorruption.
type projection struct {
	tail *rangeReader
	file *parquet.File
	// leaves are the columns, in the order in which they were asked for.
	leaves []*parquet.Column
}

// openProjection finds columns by their field IDs. It wraps errNoColumn.
func openProjection(ctx context.Context, files format.Files, f format.DataFile, ids ...int) (*projection, error) {
	p := &projection{tail: &rangeReader{ctx: ctx, files: files, file: f}}
	var err error
	p.file, err = openFooter(p.tail, tailBytes)
	if err != nil {
		return nil, err
	}
	if first := p.file.Root().Columns()[0]; first.ID() <= 0 {
		return nil, fmt.Errorf("the column %q has no field ID", first.Name())
	}
	for _, id := range ids {
		leaf := findLeaf(p.file.Root(), id)
		if leaf == nil {
			return nil, fmt.Errorf("%w with the ID %d", errNoColumn, id)
		}
		p.leaves = append(p.leaves, leaf)
	}
	return p, nil
}

func findLeaf(c *parquet.Column, id int) *parquet.Column {
	if c.Leaf() && c.ID() == id && c.MaxRepetitionLevel() == 0 {
		return c
	}
	for _, part := range c.Columns() {
		if leaf := findLeaf(part, id); leaf != nil {
			return leaf
		}
	}
	return nil
}

// rowGroup has the rows of a file from first up to end.
type rowGroup struct {
	index      int
	first, end int64
}

func (p *projection) groups() (groups []rowGroup) {
	var first int64
	for i, g := range p.file.RowGroups() {
		if g.NumRows() > 0 {
			groups = append(groups, rowGroup{i, first, first + g.NumRows()})
		}
		first += g.NumRows()
	}
	return groups
}

func (p *projection) chunk(g rowGroup, leaf *parquet.Column) *parquet.FileColumnChunk {
	return p.file.RowGroups()[g.index].ColumnChunks()[leaf.Index()].(*parquet.FileColumnChunk)
}

// span returns the range of the file that has some columns of a row group.
func (p *projection) span(g rowGroup, leaves ...*parquet.Column) (start, end int64) {
	start = p.file.Size()
	for _, leaf := range leaves {
		from, to := chunkRange(p.file, g.index, leaf)
		start, end = min(start, from), max(end, to)
	}
	return start, end
}

// each calls visit for each of the row groups, with a cursor for each column.
func (p *projection) each(groups []rowGroup, visit func(rowGroup, []columnCursor) error) error {
	for len(groups) > 0 {
		windows, err := p.fetch(groups)
		if err != nil {
			return err
		}
		for i, window := range windows {
			if err := p.visitGroup(groups[i], window, visit); err != nil {
				return err
			}
		}
		groups = groups[len(windows):]
	}
	return nil
}

// fetch returns a reader for each of the first row groups, and for at least one.
func (p *projection) fetch(groups []rowGroup) (windows []*rangeReader, _ error) {
	var requests panics.Group
	var total int64
	for _, g := range groups[:min(len(groups), fetchGroupsMax)] {
		start, end := p.span(g, p.leaves...)
		total += max(end-start, 0)
		if total > fetchBytesMax {
			break
		}
		window := *p.tail
		windows = append(windows, &window)
		requests.Go(func() error { return window.load(start, end-start) })
	}
	if len(windows) == 0 {
		windows = append(windows, p.tail)
	}
	return windows, requests.Wait()
}

func (p *projection) visitGroup(g rowGroup, window *rangeReader, visit func(rowGroup, []columnCursor) error) error {
	cursors := make([]columnCursor, len(p.leaves))
	var held int64
	for i, leaf := range p.leaves {
		pages := openPages(window, p.file, g.index, leaf, pageValuesMax, &held)
		cursors[i] = columnCursor{pages: pages, defined: byte(leaf.MaxDefinitionLevel()), end: g.first}
		defer cursors[i].close()
	}
	return visit(g, cursors)
}

// readAhead reads a range that ends at end in large requests.
type readAhead struct {
	rangeReader
	end int64
}

func (r *readAhead) ReadAt(p []byte, offset int64) (int, error) {
	data, err := r.bytesAt(offset, int64(len(p)))
	return copy(p, data), err
}

// bytesAt returns a part of the window, which the caller must not change.
func (r *readAhead) bytesAt(offset, length int64) ([]byte, error) {
	if !r.covers(offset, length) {
		if err := r.load(offset, max(length, min(readAheadBytes, r.end-offset))); err != nil {
			return nil, err
		}
	}
	return r.window[offset-r.start:][:length], nil
}

// columnCursor returns the values of one column of a row group, for rows in ascending order. It decodes nothing before
// the first request. After an error, all values are null.
type columnCursor struct {
	pages   parquet.Pages
	defined byte
	err     error

	// page has the rows of the file from first up to end.
	page       parquet.Page
	first, end int64
	// indexes has the index of each row's value, or -1 for a null. It is empty if the values are those of the rows.
	indexes []int32

	data    []byte
	offsets []uint32
	ints    []int32
	longs   []int64
}

func (c *columnCursor) close() {
	parquet.Release(c.page)
	_ = c.pages.Close() // It only returns buffers.
}

// index returns the index of a row's value, or -1.
func (c *columnCursor) index(row int64) int64 {
	for row >= c.end {
		if c.err != nil {
			return -1
		}
		c.err = c.nextPage()
	}
	if len(c.indexes) == 0 {
		return row - c.first
	}
	return int64(c.indexes[row-c.first])
}

// bytesAt returns false for a null. The value is valid until the next call.
func (c *columnCursor) bytesAt(row int64) ([]byte, bool) {
	i := c.index(row)
	if i < 0 {
		return nil, false
	}
	return c.data[c.offsets[i]:c.offsets[i+1]], true
}

// intAt returns -1 for a null.
func (c *columnCursor) intAt(row int64) int64 {
	switch i := c.index(row); {
	case i < 0:
		return -1
	case c.ints != nil:
		return int64(c.ints[i])
	default:
		return c.longs[i]
	}
}

func (c *columnCursor) nextPage() error {
	page, err := c.pages.ReadPage()
	if err == io.EOF {
		return errors.New("a column has fewer values than its row group has rows")
	}
	if err != nil {
		return err
	}
	parquet.Release(c.page)
	c.page, c.indexes = page, c.indexes[:0]
	values := page.Data()
	if dictionary := page.Dictionary(); dictionary != nil {
		c.indexRows(values.Int32())
		values = dictionary.Page().Data()
	} else if page.NumNulls() > 0 {
		c.indexRows(nil)
	}
	switch kind := page.Type().Kind(); kind {
	case parquet.ByteArray:
		c.data, c.offsets = values.ByteArray()
	case parquet.Int32:
		c.ints = values.Int32()
	case parquet.Int64:
		c.longs = values.Int64()
	default:
		return fmt.Errorf("a column has the unexpected type %s", kind)
	}
	c.first, c.end = c.end, c.end+page.NumRows()
	return nil
}

// indexRows takes the page's indexes into its dictionary, if it has one.
func (c *columnCursor) indexRows(entries []int32) {
	if c.page.NumNulls() == 0 {
		c.indexes = append(c.indexes, entries...)
		return
	}
	var next int32
	for _, level := range c.page.DefinitionLevels() {
		switch {
		case level != c.defined:
			c.indexes = append(c.indexes, -1)
			continue
		case entries != nil:
			c.indexes = append(c.indexes, entries[next])
		default:
			c.indexes = append(c.indexes, next)
		}
		next++
	}
}
