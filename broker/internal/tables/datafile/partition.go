package datafile

import (
	"encoding/binary"
	"fmt"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// partitioner finds the partition of a row.
type partitioner struct {
	fields []partitionSource
	key    []byte
}

type partitionSource struct {
	iceberg.PartitionField
	leaf       *column
	sourceType iceberg.Type
	// inPayload is set if an error row has null in the column.
	inPayload bool
}

func newPartitioner(l *layout, s *iceberg.Schema, spec iceberg.PartitionSpec) (*partitioner, error) {
	p := &partitioner{}
	for _, f := range spec.Fields() {
		if _, void := f.Transform.(iceberg.VoidTransform); void {
			continue
		}
		if _, unknown := f.Transform.(iceberg.UnknownTransform); unknown || len(f.SourceIDs) != 1 {
			return nil, fmt.Errorf("the partition field %s has the unknown transform %s", f.Name, f.Transform)
		}
		leaf := l.byID[f.SourceID()]
		if leaf == nil {
			continue // The files omit the column, so the partition value is null.
		}
		source, _ := s.FindTypeByID(leaf.id)
		primitive := leaf.repetition == 0 && len(leaf.parts) == 0
		if !primitive || !f.Transform.CanTransform(source) {
			return nil, fmt.Errorf("the partition field %s cannot apply %s to its column", f.Name, f.Transform)
		}
		record := l.byID[l.record.ID]
		inPayload := leaf.first < record.first || leaf.first >= record.end
		p.fields = append(p.fields, partitionSource{PartitionField: f, leaf: leaf, sourceType: source, inPayload: inPayload})
	}
	return p, nil
}

// keyOf returns a cell for each partition value of the shredder's row. The result is valid until the next call.
// It fails for a payload that has no usable partition value.
func (p *partitioner) keyOf(s *shredder) ([]byte, error) {
	p.key = p.key[:0]
	for i := range p.fields {
		f := &p.fields[i]
		value := s.value(f.leaf)
		if value == nil {
			p.key = appendNull(p.key, 0, 0)
			continue
		}
		value, err := f.apply(value)
		if err != nil {
			return nil, fmt.Errorf("the partition field %.80s: %w", f.Name, err)
		}
		p.key = appendCell(p.key, 0, 0, value)
	}
	return p.key, nil
}

func (f *partitionSource) apply(value []byte) ([]byte, error) {
	literal, err := iceberg.LiteralFromBytes(f.sourceType, value)
	if err != nil {
		return nil, err
	}
	result := f.Transform.Apply(iceberg.Optional[iceberg.Literal]{Valid: true, Val: literal})
	if !result.Valid {
		return nil, fmt.Errorf("%s has no result for a value of the type %s", f.Transform, f.sourceType)
	}
	transformed, err := result.Val.MarshalBinary()
	if err != nil || !f.inPayload {
		return transformed, err
	}
	_, truncates := f.Transform.(iceberg.TruncateTransform)
	isInteger := f.leaf.Kind == typed.Int || f.leaf.Kind == typed.Long
	switch {
	case len(transformed) > columns.MaxPartitionValueBytes:
		return nil, fmt.Errorf("the value has more than %d bytes", columns.MaxPartitionValueBytes)
	case truncates && isInteger && toInt(transformed) > toInt(value):
		// The result has wrapped around, so a query for negative values would skip the row.
		return nil, fmt.Errorf("%s of %d is below the range of the type %s", f.Transform, toInt(value), f.sourceType)
	}
	return transformed, nil
}

// values returns the partition values in a key, for a DataFile.
func (p *partitioner) values(key string) map[int][]byte {
	values, cells := map[int][]byte{}, []byte(key)
	for _, f := range p.fields {
		value, size := firstCell(cells)
		if value != nil {
			values[f.FieldID] = value
		}
		cells = cells[size:]
	}
	return values
}

// keyOfValues is the inverse of values. It widens the values of a file that is older than the widening of a column.
func (p *partitioner) keyOfValues(values map[int][]byte) string {
	var key []byte
	for _, f := range p.fields {
		value, ok := values[f.FieldID]
		narrow := len(value) == binary.Size(int32(0)) && f.Transform.ResultType(f.sourceType).Equals(f.sourceType)
		switch {
		case !ok:
			key = appendNull(key, 0, 0)
		case narrow && f.leaf.Kind == typed.Long:
			key = appendCell(key, 0, 0, intBytes(typed.Long, toInt(value)))
		case narrow && f.leaf.Kind == typed.Double:
			key = appendCell(key, 0, 0, floatBytes(typed.Double, toFloat(value)))
		default:
			key = appendCell(key, 0, 0, value)
		}
	}
	return string(key)
}
