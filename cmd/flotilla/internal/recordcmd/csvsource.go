package recordcmd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/csvrows"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// csvSource makes a record of each row. Its value is a JSON object, which a schema then encodes.
type csvSource struct {
	options    *ProduceOptions
	toRecord   makeRecord
	key, value *partEncoder // nil without a subject
	timestamps timestampParser

	lines    *lineReader
	rows     *csvrows.Reader // nil if the input is empty
	notation csvrows.Notation
	names    [][]byte // of the columns, in JSON; nil for a column that is not part of the value
	shapes   []typed.Shape
	keyShape typed.Shape

	keyIndex, timestampIndex int // -1: none
}

// csvLines implements csvrows.Lines.
type csvLines struct{ *lineReader }

func (l csvLines) Next() ([]byte, error) {
	line, err := l.next()
	switch {
	case errors.Is(err, errCROnly):
		return nil, errCROnly
	case errors.Is(err, errLineTooLong):
		return nil, fmt.Errorf("line %d: %w", l.number, err)
	}
	return line, err
}

func (l csvLines) Ready() bool {
	buffered, _ := l.r.Peek(l.r.Buffered())
	return bytes.IndexByte(buffered, '\n') >= 0
}

func (s *csvSource) open(in io.Reader, warnings io.Writer) (source, error) {
	o := s.options
	s.timestamps.warnings = warnings
	delimiter, err := parseDelimiter(o.csv.delimiter)
	if err != nil {
		return nil, err
	}
	if s.lines, err = newLineReader(in, int(o.MaxLine)); err != nil {
		return nil, err
	}
	s.rows, err = csvrows.NewReader(csvLines{s.lines},
		csvrows.Options{Delimiter: delimiter, HeaderLine: o.csv.headerLine, MaxRowBytes: int(o.MaxLine)})
	if err == io.EOF {
		return s, nil
	}
	if err != nil {
		return nil, err
	}
	s.notation = csvrows.Notation{DecimalMark: o.csv.decimalMark, Delimiter: s.rows.Delimiter}
	if s.keyIndex, err = s.findColumn("--key-column", o.key.column); err != nil {
		return nil, err
	}
	if s.timestampIndex, err = s.findColumn("--timestamp-column", o.csv.timestampColumn); err != nil {
		return nil, err
	}
	return s, s.findShapes()
}

func (s *csvSource) findColumn(flag, name string) (int, error) {
	i := slices.Index(s.rows.Columns, strings.TrimSpace(name))
	if i < 0 && name != "" {
		return i, fmt.Errorf("%s: there is no column %q: the header has %.500s", flag, name,
			fmt.Sprintf("%q", s.rows.Columns))
	}
	return i, nil
}

// findShapes refuses a column that would be lost. The key and the timestamp need not be fields of the value.
func (s *csvSource) findShapes() (err error) {
	s.names, s.shapes = make([][]byte, len(s.rows.Columns)), make([]typed.Shape, len(s.rows.Columns))
	for i, name := range s.rows.Columns {
		shape, err := s.value.shape(name)
		if err == nil {
			s.names[i], s.shapes[i] = csvrows.Quote(name), shape
		} else if i != s.keyIndex && i != s.timestampIndex {
			return fmt.Errorf("column %.60q: %w; its fields are %.500s", name, err,
				cli.Dash(strings.Join(s.value.schema.Fields(), ", ")))
		}
	}
	if err := s.checkSpelling(); err != nil {
		return err
	}
	s.keyShape, err = s.key.shape("")
	return err
}

// checkSpelling refuses a column such as Price where the schema has price, which an open schema would leave untyped.
func (s *csvSource) checkSpelling() error {
	if s.value == nil {
		return nil
	}
	fields := s.value.schema.Fields()
	for i, name := range s.rows.Columns {
		if s.names[i] != nil && s.shapes[i] != csvrows.Untyped || slices.Contains(fields, name) {
			continue
		}
		for _, field := range fields {
			if strings.EqualFold(field, name) && !slices.Contains(s.rows.Columns, field) {
				return fmt.Errorf("column %q is spelled %q in the schema: rename the column", name, field)
			}
		}
	}
	return nil
}

func (s *csvSource) next() (entry, error) {
	if s.rows == nil {
		return entry{line: s.lines.number}, io.EOF
	}
	for {
		row, err := s.rows.Next()
		switch {
		case err != nil:
			return entry{line: s.lines.number}, err
		case row.Line < s.options.FromLine:
			continue
		case row.Err != nil:
			return entry{line: row.Line, err: row.Err}, nil
		case row.Cells == nil:
			return entry{line: row.Line, err: errBlankLine}, nil
		}
		r, err := s.record(row)
		return entry{line: row.Line, record: r, err: err}, nil
	}
}

func (s *csvSource) record(row csvrows.Row) (*client.Record, error) {
	object, err := s.object(row.Cells)
	if err != nil {
		return nil, err
	}
	r, err := s.toRecord(object)
	if err != nil {
		return nil, err
	}
	if s.keyIndex >= 0 {
		if r.Key, err = s.keyIn(row.Cells[s.keyIndex]); err != nil {
			return nil, s.inColumn(s.keyIndex, err)
		}
	}
	if s.timestampIndex >= 0 {
		if r.Timestamp, err = s.timestamps.parse(row.Cells[s.timestampIndex], row.Line); err != nil {
			return nil, s.inColumn(s.timestampIndex, err)
		}
	}
	return r, nil
}

func (s *csvSource) inColumn(i int, err error) error {
	return fmt.Errorf("column %.60q: %w", s.rows.Columns[i], err)
}

// object keeps the order of the columns.
func (s *csvSource) object(cells []string) ([]byte, error) {
	object := []byte("{")
	for i, cell := range cells {
		if s.names[i] == nil {
			continue
		}
		value, err := s.notation.JSON(cell, s.shapes[i])
		if err != nil {
			return nil, s.inColumn(i, err)
		}
		if value != nil {
			object = fmt.Appendf(object, "%s:%s,", s.names[i], value)
		}
	}
	return append(bytes.TrimSuffix(object, []byte(",")), '}'), nil
}

// keyIn refuses an empty cell, because compaction would keep only one of the rows that have it.
func (s *csvSource) keyIn(cell string) ([]byte, error) {
	if strings.TrimSpace(cell) == "" {
		return nil, errors.New("the key is empty")
	}
	if s.key == nil {
		return []byte(cell), nil
	}
	text, err := s.notation.JSON(cell, s.keyShape)
	if err != nil {
		return nil, err
	}
	return s.key.encode(text)
}
