package datafile

import (
	"encoding/binary"
	"math"
)

// A cell is one value of a leaf column, as it waits in memory: a repetition level, a definition level, the value's
// length plus one as a varint, and the value. A null has 0 in place of the length.
//
// The value is in Iceberg's binary serialization of single values, except that a decimal may have more bytes than it
// needs. So its length tells an int from a long and a float from a double, and a widened column takes both.

func appendNull(b []byte, repetition, definition byte) []byte {
	return append(b, repetition, definition, 0)
}

func appendCell(b []byte, repetition, definition byte, value []byte) []byte {
	b = append(b, repetition, definition)
	b = binary.AppendUvarint(b, uint64(len(value))+1)
	return append(b, value...)
}

func appendCell32(b []byte, repetition, definition byte, value uint32) []byte {
	return binary.LittleEndian.AppendUint32(append(b, repetition, definition, 4+1), value)
}

func appendCell64(b []byte, repetition, definition byte, value uint64) []byte {
	return binary.LittleEndian.AppendUint64(append(b, repetition, definition, 8+1), value)
}

// firstCell returns the value of the first cell, which is nil for a null, and the cell's size.
func firstCell(cells []byte) (value []byte, size int) {
	length, start := uint64(cells[2]), 3
	if length == 0 {
		return nil, start
	}
	if length >= 0x80 {
		var n int
		length, n = binary.Uvarint(cells[2:])
		start = 2 + n
	}
	size = start + int(length) - 1
	return cells[start:size], size
}

func toInt(value []byte) int64 {
	switch len(value) {
	case 1:
		return int64(value[0])
	case 4:
		return int64(int32(binary.LittleEndian.Uint32(value)))
	}
	return int64(binary.LittleEndian.Uint64(value))
}

func toFloat(value []byte) float64 {
	if len(value) == 4 {
		return float64(math.Float32frombits(binary.LittleEndian.Uint32(value)))
	}
	return math.Float64frombits(binary.LittleEndian.Uint64(value))
}
