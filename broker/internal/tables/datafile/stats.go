package datafile

import (
	"bytes"
	"encoding/binary"
	"math"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

const (
	// maxCountedColumns is the number of leaves outside lists and maps that have statistics in a manifest.
	maxCountedColumns = 100
	// boundLength is the length of a bound: characters of a string, or bytes.
	boundLength = 16
	// prefixBytes holds boundLength characters, and shows whether more follow.
	prefixBytes = boundLength*utf8.UTFMax + 1
)

// stats are the statistics of one leaf in one file. Only the extremes of the leaf's kind are used.
type stats struct {
	values, nulls, nans int64
	// seen is set after the first value that is neither null nor NaN.
	seen bool

	minInt, maxInt         int64
	minFloat, maxFloat     float64
	minDecimal, maxDecimal decimal
	minPrefix, maxPrefix   []byte
}

// add takes the value of a cell.
func (s *stats) add(kind typed.Kind, value []byte) {
	s.values++
	if value == nil {
		s.nulls++
		return
	}
	switch kind {
	case typed.Float, typed.Double:
		f := toFloat(value)
		if math.IsNaN(f) {
			s.nans++
			return
		}
		if !s.seen {
			s.minFloat, s.maxFloat = f, f
		}
		// As Iceberg demands, min and max put -0 before +0.
		s.minFloat, s.maxFloat = min(s.minFloat, f), max(s.maxFloat, f)
	case typed.Decimal:
		d := toDecimal(value)
		if !s.seen || d.less(&s.minDecimal) {
			s.minDecimal = d
		}
		if !s.seen || s.maxDecimal.less(&d) {
			s.maxDecimal = d
		}
	case typed.String, typed.Binary:
		prefix := value[:min(len(value), prefixBytes)]
		if !s.seen || bytes.Compare(prefix, s.minPrefix) < 0 {
			s.minPrefix = append(s.minPrefix[:0], prefix...)
		}
		if !s.seen || bytes.Compare(prefix, s.maxPrefix) > 0 {
			s.maxPrefix = append(s.maxPrefix[:0], prefix...)
		}
	default:
		n := toInt(value)
		if !s.seen {
			s.minInt, s.maxInt = n, n
		}
		s.minInt, s.maxInt = min(s.minInt, n), max(s.maxInt, n)
	}
	s.seen = true
}

func (s *stats) describe(leaf *column, f *format.DataFile) {
	f.ValueCounts[leaf.id], f.NullCounts[leaf.id] = s.values, s.nulls
	if leaf.Kind == typed.Float || leaf.Kind == typed.Double {
		f.NaNCounts[leaf.id] = s.nans
	}
	if !s.seen || !leaf.bounded {
		return
	}
	lower, upper := s.bounds(leaf.Kind)
	f.LowerBounds[leaf.id] = lower
	if upper != nil {
		f.UpperBounds[leaf.id] = upper
	}
}

// bounds returns nil for an upper bound that does not exist.
func (s *stats) bounds(kind typed.Kind) (lower, upper []byte) {
	switch kind {
	case typed.Float, typed.Double:
		return floatBytes(kind, s.minFloat), floatBytes(kind, s.maxFloat)
	case typed.Decimal:
		return bytes.Clone(s.minDecimal.shortest()), bytes.Clone(s.maxDecimal.shortest())
	case typed.String:
		runes := bytes.Runes(s.minPrefix)
		return []byte(string(runes[:min(len(runes), boundLength)])), upperString(s.maxPrefix)
	case typed.Binary:
		return append([]byte{}, s.minPrefix[:min(len(s.minPrefix), boundLength)]...), upperBinary(s.maxPrefix)
	}
	return intBytes(kind, s.minInt), intBytes(kind, s.maxInt)
}

func intBytes(kind typed.Kind, n int64) []byte {
	switch kind {
	case typed.Bool:
		return []byte{byte(n)}
	case typed.Int, typed.Date:
		return binary.LittleEndian.AppendUint32(nil, uint32(n))
	}
	return binary.LittleEndian.AppendUint64(nil, uint64(n))
}

func floatBytes(kind typed.Kind, f float64) []byte {
	if kind == typed.Float {
		return binary.LittleEndian.AppendUint32(nil, math.Float32bits(float32(f)))
	}
	return binary.LittleEndian.AppendUint64(nil, math.Float64bits(f))
}

func upperString(prefix []byte) []byte {
	runes := bytes.Runes(prefix)
	if len(runes) <= boundLength {
		return append([]byte{}, prefix...)
	}
	const beforeSurrogates, afterSurrogates = 0xd7ff, 0xe000
	for i := boundLength - 1; i >= 0; i-- {
		switch runes[i] {
		case utf8.MaxRune:
			continue
		case beforeSurrogates:
			runes[i] = afterSurrogates
		default:
			runes[i]++
		}
		return []byte(string(runes[:i+1]))
	}
	return nil
}

func upperBinary(prefix []byte) []byte {
	upper := append([]byte{}, prefix[:min(len(prefix), boundLength)]...)
	if len(prefix) <= boundLength {
		return upper
	}
	for i := boundLength - 1; i >= 0; i-- {
		if upper[i] < 0xff {
			upper[i]++
			return upper[:i+1]
		}
	}
	return nil
}
