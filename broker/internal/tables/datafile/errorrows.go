package datafile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/parquet-go/parquet-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/proto/record"
)

// ErrorRow is a row that ScanErrors visits. It is valid during that visit.
type ErrorRow struct {
	Position int64
	// Partition and Record.Offset are -1 for a null. Record.Value is flotilla.raw.
	Partition int32
	Record    record.Record
	Error     string
	// KeyDecoded is set if the row has the ID or the columns of its key.
	KeyDecoded bool
}

// Check returns the error for which Write would make an error row of a row. It writes nothing.
func (w *Writer) Check(row Row) error {
	_, err := w.prepareKeyed(&row)
	return err
}

// ScanErrors visits the error rows of a data file of any program, in their order from the position first on. It wraps
// an error of visit. All visits before an error are valid. It uses only Files, Schema and Pace of cfg.
func ScanErrors(ctx context.Context, cfg Config, f format.DataFile, first int64, visit func(*ErrorRow) error) error {
	if err := scanErrors(ctx, &cfg, f, first, visit); err != nil {
		return fmt.Errorf("the error rows of %s: %w", f.URI, err)
	}
	return cfg.pace(ctx)
}

// The indexes of the leaves that follow the fields of columns.Record. The leaf at headersField has the headers' keys.
const (
	headerValuesLeaf = recordFields + iota
	decodedKeyLeaf
	keyIDLeaf
	errorLeaves
)

func scanErrors(ctx context.Context, cfg *Config, f format.DataFile, first int64, visit func(*ErrorRow) error,
) (err error) {
	defer recoverCorruption(&err)
	p, err := openProjection(ctx, cfg.Files, f)
	if err != nil {
		return err
	}
	leaves, err := findErrorLeaves(cfg, p.file.Root())
	if err != nil || leaves[errorField] == nil {
		return err
	}
	p.leaves = slices.DeleteFunc(slices.Clone(leaves), func(leaf *parquet.Column) bool { return leaf == nil })
	groups := slices.DeleteFunc(p.groups(), func(g rowGroup) bool { return g.end <= first })
	return p.each(groups, func(g rowGroup, cursors []columnCursor) error {
		r := newErrorReader(g, leaves, cursors)
		for position := max(g.first, first); position < g.end; position++ {
			found, err := r.read(position)
			if err == nil && found {
				err = visit(&r.row)
			}
			if err == nil && (found || position%paceRows == 0) {
				err = cfg.pace(ctx)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// findErrorLeaves returns nil for each leaf that a file lacks, which is null in all of its rows.
func findErrorLeaves(cfg *Config, root *parquet.Column) ([]*parquet.Column, error) {
	m, err := columns.MatchRecord(cfg.Schema)
	if err != nil {
		return nil, err
	}
	leaves := make([]*parquet.Column, errorLeaves)
	for field, part := range m.Parts {
		leaves[field] = findLeaf(root, part.ID)
	}
	header := m.Parts[headersField].Parts[0]
	leaves[headersField] = firstLeafOf(root, header.Parts[0].ID)
	leaves[headerValuesLeaf] = firstLeafOf(root, header.Parts[1].ID)
	if key := columns.Key.In(cfg.Schema); key.Type != nil {
		leaves[decodedKeyLeaf] = firstLeafOf(root, key.ID)
	}
	if id := columns.KeyID(cfg.Schema); id != 0 {
		leaves[keyIDLeaf] = findLeaf(root, id)
	}
	return leaves, nil
}

// firstLeafOf returns the first leaf at or below the column with a field ID, or nil.
func firstLeafOf(c *parquet.Column, id int) *parquet.Column {
	if c.ID() == id {
		for !c.Leaf() {
			c = c.Columns()[0]
		}
		return c
	}
	for _, part := range c.Columns() {
		if leaf := firstLeafOf(part, id); leaf != nil {
			return leaf
		}
	}
	return nil
}

// errorReader assembles the error rows of one row group.
type errorReader struct {
	// cursors has nil for a leaf that the file lacks.
	cursors                              [errorLeaves]*columnCursor
	headerKeys, headerValues, decodedKey listCursor
	row                                  ErrorRow
}

func newErrorReader(g rowGroup, leaves []*parquet.Column, cursors []columnCursor) *errorReader {
	r := &errorReader{}
	for i, leaf := range leaves {
		if leaf != nil {
			r.cursors[i], cursors = &cursors[0], cursors[1:]
		}
	}
	r.headerKeys = listCursor{column: r.cursors[headersField], row: g.first - 1}
	r.headerValues = listCursor{column: r.cursors[headerValuesLeaf], row: g.first - 1}
	r.decodedKey = listCursor{column: r.cursors[decodedKeyLeaf], row: g.first - 1}
	return r
}

// read sets r.row if the row at a position has an error.
func (r *errorReader) read(position int64) (found bool, err error) {
	text, found := r.cursors[errorField].bytesAt(position)
	if !found {
		return false, r.cursors[errorField].err
	}
	r.row = ErrorRow{Position: position, Partition: int32(r.intAt(partitionField, position)), Error: string(text),
		Record: record.Record{Offset: record.Offset(r.intAt(offsetField, position)), Timestamp: record.NoTimestamp,
			Key: r.bytesAt(keyField, position), Value: r.bytesAt(rawField, position)}}
	if micros := r.intAt(timestampField, position); micros != -1 {
		r.row.Record.Timestamp = micros / 1000
	}
	r.decodedKey.each(position, func(v parquet.Value) { r.row.KeyDecoded = v.DefinitionLevel() > 0 })
	r.row.KeyDecoded = r.row.KeyDecoded || r.bytesAt(keyIDLeaf, position) != nil
	r.row.Record.Headers, err = r.headersAt(position)
	for _, c := range r.cursors {
		if c != nil {
			err = cmp.Or(c.err, err)
		}
	}
	return true, err
}

func (r *errorReader) intAt(field int, position int64) int64 {
	if r.cursors[field] == nil {
		return -1
	}
	return r.cursors[field].intAt(position)
}

// bytesAt returns nil only for a null.
func (r *errorReader) bytesAt(field int, position int64) []byte {
	if r.cursors[field] == nil {
		return nil
	}
	value, ok := r.cursors[field].bytesAt(position)
	if ok && value == nil {
		return []byte{}
	}
	return slices.Clip(value)
}

func (r *errorReader) headersAt(position int64) (headers []record.HeaderField, err error) {
	r.headerKeys.each(position, func(v parquet.Value) {
		if !v.IsNull() { // An empty list has one null.
			headers = append(headers, record.HeaderField{Key: string(v.ByteArray())})
		}
	})
	values := 0
	r.headerValues.each(position, func(v parquet.Value) {
		if values < len(headers) && !v.IsNull() {
			headers[values].Value = append([]byte{}, v.ByteArray()...)
		}
		values++
	})
	if len(headers) > 0 && values != len(headers) {
		return nil, errors.New("a header lacks its key or its value")
	}
	return headers, nil
}
