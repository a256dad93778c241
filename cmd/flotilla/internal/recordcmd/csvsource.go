package recordcmd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/csvrows"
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
	fields   []csvrows.Field
	keyField csvrows.Field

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
	layout, err := o.csv.layout()
	if err != nil {
		return nil, err
	}
	if s.notation, err = o.csv.notation(); err != nil {
		return nil, err
	}
	if s.lines, err = newLineReader(in, int(o.MaxLine), o.encoding); err != nil {
		return nil, err
	}
	if layout.Quoting != csvrows.QuotingBackslash { // MySQL does not escape a carriage return in a cell
		s.lines.acceptCR()
	}
	layout.MaxRowBytes, layout.Warnings = int(o.MaxLine), &csvrows.Warnings{To: warnings}
	s.rows, err = csvrows.NewReader(csvLines{s.lines}, layout)
	if err == io.EOF {
		return s, nil
	}
	if err != nil {
		return nil, err
	}
	s.notation.Delimiter, s.notation.Warnings = s.rows.Delimiter, layout.Warnings
	s.timestamps.warnings, s.timestamps.notation = warnings, s.notation
	s.timestamps.column = strings.TrimSpace(o.csv.timestampColumn)
	if s.keyIndex, err = s.findColumn("--key-column", o.key.column); err != nil {
		return nil, err
	}
	if s.timestampIndex, err = s.findColumn("--timestamp-column", o.csv.timestampColumn); err != nil {
		return nil, err
	}
	if err := s.findFields(); err != nil {
		return nil, err
	}
	return s, cmp.Or(s.checkRepeated(), s.checkSpelling(), s.checkLost(), s.checkTimeFlags())
}

func (s *csvSource) findColumn(flag, name string) (int, error) {
	i := slices.Index(s.rows.Columns, strings.TrimSpace(name))
	if i < 0 && name != "" {
		return i, fmt.Errorf("%s: there is no column %q: the header has %.500s", flag, name,
			fmt.Sprintf("%q", s.rows.Columns))
	}
	return i, nil
}

func (s *csvSource) findFields() (err error) {
	s.names, s.fields = make([][]byte, len(s.rows.Columns)), make([]csvrows.Field, len(s.rows.Columns))
	timeOf := s.value.timeFields()
	for i, name := range s.rows.Columns {
		if shape, err := s.value.shape(name); err == nil {
			s.names[i] = csvrows.Quote(name)
			s.fields[i] = csvrows.Field{Name: name, Shape: shape, Time: timeOf(name), Schemaless: s.value == nil}
		}
	}
	if s.keyIndex >= 0 {
		s.keyField = csvrows.Field{Name: s.rows.Columns[s.keyIndex], Time: s.key.timeFields()("")}
		s.keyField.Shape, err = s.key.shape("")
	}
	return err
}

// checkRepeated refuses a repeated name if a flag or the schema refers to it, since either column may be meant.
func (s *csvSource) checkRepeated() error {
	for _, name := range s.rows.Repeated {
		i := slices.Index(s.rows.Columns, name)
		isField := s.value != nil && slices.Contains(s.value.schema.Fields(), name)
		if isField || i == s.keyIndex || i == s.timestampIndex {
			return fmt.Errorf("two columns are named %.60q: to use the first, pass %s", name, s.rows.RenameFlags(nil))
		}
	}
	return nil
}

// isLost reports whether a column is in no part of the record.
func (s *csvSource) isLost(i int) bool {
	return s.names[i] == nil && i != s.keyIndex && i != s.timestampIndex
}

// checkLost leaves an index column to checkIndex.
func (s *csvSource) checkLost() error {
	for i := range s.rows.Columns {
		if s.isLost(i) && (i > 0 || !s.rows.HasIndex) {
			return s.lostError(i)
		}
	}
	return nil
}

// checkIndex lets a schema omit the row numbers of pandas and R, but not row names, which are data.
func (s *csvSource) checkIndex(cell string) error {
	if !s.rows.HasIndex || !s.isLost(0) {
		return nil
	}
	if strings.Trim(cell, "0123456789") != "" {
		return s.lostError(0)
	}
	s.notation.Warnings.Printf("the row numbers in the first column are omitted: the schema has no field %q",
		s.rows.Columns[0])
	return nil
}

func (s *csvSource) lostError(i int) error {
	name, omitted := s.rows.Columns[i], map[string]string{}
	for j, column := range s.rows.Columns {
		if s.isLost(j) {
			omitted[column] = ""
		}
	}
	return fmt.Errorf("the schema has no field %.60q; its fields are %.500s: rename such columns, or omit them with %s",
		name, cli.Dash(strings.Join(s.value.schema.Fields(), ", ")), s.rows.RenameFlags(omitted))
}

// checkTimeFlags refuses flags that would have no effect.
func (s *csvSource) checkTimeFlags() error {
	var times []string
	for i, name := range s.rows.Columns {
		isTimeKey := i == s.keyIndex && s.keyField.Time.Kind != 0
		if s.fields[i].Time.Kind != 0 || i == s.timestampIndex || isTimeKey {
			times = append(times, name)
		}
	}
	if times == nil && (s.notation.Zone != nil || len(s.notation.TimeFormats) > 0) {
		return errors.New("--time-format and --time-zone need --timestamp-column, or a schema with a date or timestamp")
	}
	for _, format := range s.notation.TimeFormats {
		if format.Column != "" && !slices.Contains(times, format.Column) {
			return fmt.Errorf("--time-format: %q is not one of the columns with times, %q", format.Column, times)
		}
	}
	return nil
}

// checkSpelling refuses a column such as Price where the schema has price, which an open schema would leave untyped.
func (s *csvSource) checkSpelling() error {
	if s.value == nil {
		return nil
	}
	fields, respelled := s.value.schema.Fields(), map[string]string{}
	var first string
	for i, name := range s.rows.Columns {
		if s.names[i] != nil && s.fields[i].Shape != csvrows.Untyped || slices.Contains(fields, name) {
			continue
		}
		for _, field := range fields {
			if strings.EqualFold(field, name) && !slices.Contains(s.rows.Columns, field) {
				respelled[name] = field
				first = cmp.Or(first, name)
			}
		}
	}
	if first == "" {
		return nil
	}
	return fmt.Errorf("column %q is spelled %q in the schema: pass %s", first, respelled[first],
		s.rows.RenameFlags(respelled))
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
	if err := s.checkIndex(row.Cells[0]); err != nil {
		return nil, err
	}
	object, err := s.object(row)
	if err != nil {
		return nil, err
	}
	r, err := s.toRecord(object)
	if err != nil {
		return nil, err
	}
	if s.keyIndex >= 0 {
		if r.Key, err = s.keyIn(row.Cells[s.keyIndex], row.Literal[s.keyIndex]); err != nil {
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
func (s *csvSource) object(row csvrows.Row) ([]byte, error) {
	object := []byte("{")
	for i, cell := range row.Cells {
		if s.names[i] == nil {
			continue
		}
		value, err := s.notation.Value(cell, row.Literal[i], s.fields[i])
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
func (s *csvSource) keyIn(cell string, literal bool) ([]byte, error) {
	if strings.TrimSpace(cell) == "" {
		return nil, errors.New("the key is empty")
	}
	if s.notation.IsNull(cell, literal, s.keyField) {
		return nil, errors.New("the key is null")
	}
	if s.key == nil {
		return []byte(cell), nil
	}
	text, err := s.notation.Value(cell, literal, s.keyField)
	if err != nil {
		return nil, err
	}
	return s.key.encode(text)
}
