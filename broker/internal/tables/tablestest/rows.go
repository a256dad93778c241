package tablestest

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

// ReadRows returns the rows of a Parquet file by column name.
//
// A null is nil, a list is a []any, and a struct or a map is a map[string]any. The keys of a map are formatted with
// fmt.Sprint, unless they are bytes. A string is a string, and any other value has its physical type: bool, int32,
// int64, float32, float64 or []byte. So a timestamp is an int64 of microseconds, and a decimal is unscaled.
func ReadRows(data []byte) ([]map[string]any, error) {
	file, err := parquet.OpenFile(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		return nil, err
	}
	elements, leaves := []format.SchemaElement(file.Metadata().Schema), 0
	root := parseColumn(&elements, &leaves, 0, 0)
	var out []map[string]any
	for _, group := range file.RowGroups() {
		values := make([][]parquet.Value, leaves)
		for i, chunk := range group.ColumnChunks() {
			values[i], err = readChunk(chunk)
			if err != nil {
				return nil, err
			}
		}
		for range group.NumRows() {
			out = append(out, root.readStruct(values))
		}
	}
	return out, nil
}

func readChunk(chunk parquet.ColumnChunk) ([]parquet.Value, error) {
	r := parquet.NewColumnChunkValueReader(chunk)
	defer r.Close()
	var out []parquet.Value
	batch := make([]parquet.Value, 64)
	for {
		n, err := r.ReadValues(batch)
		for _, v := range batch[:n] {
			out = append(out, v.Clone())
		}
		if errors.Is(err, io.EOF) {
			return out, nil
		}
		if err != nil {
			return nil, err
		}
	}
}

// fileColumn is a node of a Parquet schema. Its leaves are those from first up to end.
type fileColumn struct {
	format.SchemaElement
	children               []*fileColumn
	first, end             int
	repetition, definition int
}

func parseColumn(elements *[]format.SchemaElement, leaves *int, repetition, definition int) *fileColumn {
	c := &fileColumn{SchemaElement: (*elements)[0], first: *leaves, repetition: repetition, definition: definition}
	*elements = (*elements)[1:]
	for range c.NumChildren.V {
		r, d := repetition, definition
		switch (*elements)[0].RepetitionType.V {
		case format.Repeated:
			r, d = r+1, d+1
		case format.Optional:
			d++
		}
		c.children = append(c.children, parseColumn(elements, leaves, r, d))
	}
	if len(c.children) == 0 {
		*leaves++
	}
	c.end = *leaves
	return c
}

// skipAbsent consumes the next value of each leaf if they say that c is null or empty.
func (c *fileColumn) skipAbsent(values [][]parquet.Value) bool {
	if values[c.first][0].DefinitionLevel() >= c.definition {
		return false
	}
	for i := c.first; i < c.end; i++ {
		values[i] = values[i][1:]
	}
	return true
}

// read consumes one value of c.
func (c *fileColumn) read(values [][]parquet.Value) any {
	if c.skipAbsent(values) {
		return nil
	}
	switch c.LogicalType.Value.(type) {
	case *format.ListType:
		return c.children[0].readRepeated(values)
	case *format.MapType:
		items, out := c.children[0].readRepeated(values), map[string]any{}
		for i := 0; i < len(items); i += 2 {
			if key, ok := items[i].([]byte); ok {
				items[i] = string(key)
			}
			out[fmt.Sprint(items[i])] = items[i+1]
		}
		return out
	}
	if len(c.children) > 0 {
		return c.readStruct(values)
	}
	v := values[c.first][0]
	values[c.first] = values[c.first][1:]
	switch v.Kind() {
	case parquet.Boolean:
		return v.Boolean()
	case parquet.Int32:
		return v.Int32()
	case parquet.Int64:
		return v.Int64()
	case parquet.Float:
		return v.Float()
	case parquet.Double:
		return v.Double()
	}
	if _, ok := c.LogicalType.Value.(*format.StringType); ok {
		return string(v.ByteArray())
	}
	return append([]byte{}, v.ByteArray()...)
}

func (c *fileColumn) readStruct(values [][]parquet.Value) map[string]any {
	out := make(map[string]any, len(c.children))
	for _, child := range c.children {
		out[child.Name] = child.read(values)
	}
	return out
}

// readRepeated returns the fields of all repetitions of c in turn.
func (c *fileColumn) readRepeated(values [][]parquet.Value) []any {
	out := []any{}
	if c.skipAbsent(values) {
		return out
	}
	for {
		for _, child := range c.children {
			out = append(out, child.read(values))
		}
		if rest := values[c.first]; len(rest) == 0 || rest[0].RepetitionLevel() < c.repetition {
			return out
		}
	}
}
