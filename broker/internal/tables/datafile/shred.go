package datafile

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// maxRowCells limits the cells of one payload. A null struct has a cell for each of its leaves, so a short list of
// nulls could otherwise take gigabytes.
const maxRowCells = columns.MaxRowValues

const firstMicros, lastMicros = columns.FirstMicros, columns.LastMicros

// The indexes of the fields of columns.Record.
const (
	partitionField = iota
	offsetField
	timestampField
	keyField
	headersField
	errorField
	rawField
	recordFields
)

// bound ties a type to the column that holds it.
type bound struct {
	column *column
	kind   typed.Kind
	// parts are those of the type, in its order.
	parts []bound
	// unfilled are the fields of a struct column that the type lacks.
	unfilled []*column
}

func (l *layout) bind(t *typed.Type, m columns.Mapping) bound {
	b := bound{column: l.byID[m.ID], kind: t.Kind}
	switch t.Kind {
	case typed.List:
		b.parts = []bound{l.bind(t.Element, m.Parts[0])}
	case typed.Map:
		b.parts = []bound{l.bind(t.Key, m.Parts[0]), l.bind(t.Element, m.Parts[1])}
	case typed.Struct:
		filled := map[int]bool{}
		for i, f := range t.Fields {
			b.parts = append(b.parts, l.bind(f.Type, m.Parts[i]))
			filled[m.Parts[i].ID] = true
		}
		for _, part := range b.column.parts {
			if !filled[part.id] && !l.isOwn(part) {
				b.unfilled = append(b.unfilled, part)
			}
		}
	}
	return b
}

// shredder turns a row into the cells of all leaves. It reuses its buffers for the next row.
type shredder struct {
	layout *layout
	record bound
	row    []byte
	// starts has the position in row of each leaf's last cell.
	starts []int
	// cellsLeft becomes negative if a payload has too many cells.
	cellsLeft int
	// outOfRange is a leaf with a date or a timestamp beyond the range, or nil.
	outOfRange *column

	recordValues [recordFields]typed.Value
	header       [1]typed.Value
	headerFields [2]typed.Value
	text         []byte
}

func newShredder(l *layout) *shredder {
	return &shredder{layout: l, record: l.bind(columns.Record, l.record), starts: make([]int, len(l.leaves))}
}

// shred fails if no row can hold the payload, or the decoded key.
func (s *shredder) shred(row *Row) error {
	if cap(s.row) > chunkBytes {
		s.row, s.text = nil, nil
	}
	s.row, s.outOfRange = s.row[:0], nil
	s.cellsLeft = math.MaxInt
	s.addRecord(row)
	s.cellsLeft = maxRowCells
	if err := s.addOwn(row); err != nil {
		return err
	}
	switch {
	case row.Binding == nil, row.Value.Null, row.Error != "" && !row.Partial:
		for _, c := range s.layout.root.parts {
			if !s.layout.isOwn(c) {
				s.addNulls(c, 0, 0)
			}
		}
	default:
		if err := s.addPayload(row.Binding, row.Value, row.Partial); err != nil {
			return err
		}
	}
	switch {
	case s.cellsLeft < 0:
		return columns.ErrTooManyValues
	case s.outOfRange != nil:
		return fmt.Errorf("the column %.100s has a value outside the years 1 to 9999", strings.Join(s.outOfRange.path, "."))
	}
	return nil
}

func (s *shredder) addPayload(b *Binding, payload typed.Value, partial bool) error {
	defer b.fitted.Release()
	v, err := b.fitted.Convert(payload)
	if err == nil && !partial {
		err = b.fitted.Incomplete()
	}
	switch {
	case err != nil:
	case b.wrapped:
		s.add(&b.row, &typed.Value{Items: []typed.Value{v}}, 0)
	default:
		s.add(&b.row, &v, 0)
	}
	return err
}

// value returns the value of a leaf outside lists and maps, or nil.
func (s *shredder) value(leaf *column) []byte {
	value, _ := firstCell(s.row[s.starts[leaf.first]:])
	return value
}

func nullable(b []byte) typed.Value { return typed.Value{Null: b == nil, Bytes: b} }

func (s *shredder) addRecord(row *Row) {
	r := row.Record
	s.text = s.text[:0]
	var first []typed.Value
	if len(r.Headers) > 0 {
		s.setHeader(r.Headers[0])
		first = s.header[:]
	}
	noTimestamp := r.Timestamp == record.NoTimestamp || r.Timestamp < firstMicros/1000 || r.Timestamp > lastMicros/1000
	s.recordValues = [recordFields]typed.Value{
		partitionField: {Int: int64(row.Partition)},
		offsetField:    {Int: int64(r.Offset)},
		timestampField: {Null: noTimestamp, Int: r.Timestamp * 1000},
		keyField:       nullable(r.Key),
		headersField:   {Items: first},
		errorField:     {Null: true},
		rawField:       {Null: true},
	}
	if row.Error != "" {
		s.recordValues[errorField], s.recordValues[rawField] = s.validText(row.Error), nullable(r.Value)
	}
	s.add(&s.record, &typed.Value{Items: s.recordValues[:]}, 0)
	if c := s.layout.keyID; c != nil {
		id := nullable(row.KeyID)
		s.add(&bound{column: c}, &id, 0)
	}
	// The other headers follow one by one, because their values would take a hundred times their size in a record.
	list := &s.record.parts[headersField]
	for _, h := range r.Headers[len(first):] {
		s.text = s.text[:0]
		s.setHeader(h)
		s.add(&list.parts[0], &s.header[0], list.column.repetition+1)
	}
	clear(s.recordValues[:])
	clear(s.headerFields[:])
}

func (s *shredder) setHeader(h record.HeaderField) {
	s.headerFields = [2]typed.Value{s.validText(h.Key), nullable(h.Value)}
	s.header[0].Items = s.headerFields[:]
}

func (s *shredder) validText(text string) typed.Value {
	start := len(s.text)
	s.text = append(s.text, strings.ToValidUTF8(text, "\uFFFD")...)
	return typed.Value{Bytes: s.text[start:]}
}

// add gives the first cell of each leaf the repetition level.
func (s *shredder) add(b *bound, v *typed.Value, repetition byte) {
	c := b.column
	if v.Null {
		s.addNulls(c, repetition, c.definition-1)
		return
	}
	switch c.Kind {
	case typed.Struct:
		for i := range b.parts {
			s.add(&b.parts[i], &v.Items[i], repetition)
		}
		for _, part := range b.unfilled {
			s.addNulls(part, repetition, c.definition)
		}
	case typed.List, typed.Map:
		if len(v.Items) == 0 {
			s.addNulls(c, repetition, c.definition)
		}
		for items := v.Items; len(items) > 0 && s.cellsLeft >= 0; items = items[len(b.parts):] {
			for i := range b.parts {
				s.add(&b.parts[i], &items[i], repetition)
			}
			repetition = c.repetition + 1
		}
	default:
		s.addPrimitive(b, v, repetition)
	}
}

func (s *shredder) startCell(leaf int) {
	s.row = binary.LittleEndian.AppendUint16(s.row, uint16(leaf))
	s.starts[leaf] = len(s.row)
	s.cellsLeft--
}

func (s *shredder) addNulls(c *column, repetition, definition byte) {
	for leaf := c.first; leaf < c.end; leaf++ {
		s.startCell(leaf)
		s.row = appendNull(s.row, repetition, definition)
	}
}

func (s *shredder) addPrimitive(b *bound, v *typed.Value, repetition byte) {
	c := b.column
	s.startCell(c.first)
	if !columns.InRange(c.Kind, v.Int) {
		s.outOfRange = c
	}
	switch c.Kind {
	case typed.Bool:
		s.row = appendCell(s.row, repetition, c.definition, []byte{byte(v.Int)})
	case typed.Int, typed.Date:
		s.row = appendCell32(s.row, repetition, c.definition, uint32(v.Int))
	case typed.Float:
		s.row = appendCell32(s.row, repetition, c.definition, math.Float32bits(float32(v.Float)))
	case typed.Double:
		f := v.Float
		if b.kind == typed.Int {
			f = float64(v.Int)
		}
		s.row = appendCell64(s.row, repetition, c.definition, math.Float64bits(f))
	case typed.Decimal, typed.String, typed.Binary:
		s.row = appendCell(s.row, repetition, c.definition, v.Bytes)
	default:
		s.row = appendCell64(s.row, repetition, c.definition, uint64(v.Int))
	}
}
