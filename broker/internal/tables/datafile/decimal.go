package datafile

import (
	"encoding/binary"
	"math"

	"github.com/parquet-go/parquet-go"
)

// The largest precisions that Iceberg stores as an int32 and as an int64.
const int32Precision, int64Precision = 9, 18

func decimalType(precision int) parquet.Type {
	switch {
	case precision <= int32Precision:
		return parquet.Int32Type
	case precision <= int64Precision:
		return parquet.Int64Type
	}
	bits := float64(precision)*math.Log2(10) + 1
	return parquet.FixedLenByteArrayType(int(math.Ceil(bits / 8)))
}

// decimal is an unscaled value in big-endian two's complement.
type decimal [16]byte

// toDecimal takes two's complement of any length. The value must fit.
func toDecimal(b []byte) (d decimal) {
	b = b[max(0, len(b)-len(d)):]
	start := len(d) - len(b)
	copy(d[start:], b)
	if len(b) > 0 && int8(b[0]) < 0 {
		for i := range start {
			d[i] = 0xff
		}
	}
	return d
}

func (d *decimal) high() int64 { return int64(binary.BigEndian.Uint64(d[:8])) }
func (d *decimal) low() uint64 { return binary.BigEndian.Uint64(d[8:]) }

func (d *decimal) less(other *decimal) bool {
	return d.high() < other.high() || d.high() == other.high() && d.low() < other.low()
}

// shortest returns the value in as few bytes as possible.
func (d *decimal) shortest() []byte {
	b := d[:]
	for len(b) > 1 && int8(b[0]) == int8(b[1])>>7 {
		b = b[1:]
	}
	return b
}
