package keyid

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"
	"strconv"
	"strings"
)

// Each value begins with a tag.
const (
	tagEnd = iota
	tagNull
	tagMalformed
	tagNested
	tagBytes
	tagDecimal
	tagFloat
	tagNaN
	tagObject
	tagFalse
	tagTrue
	// The tag of an integer of n bytes is tagZero+n, or tagZero-1-n if it is negative.
	tagZero = 0x80
)

func (s *state) tag(tag byte) { s.out = append(s.out, tag) }

func (s *state) appendInt(n int64) {
	size := (bits.Len64(uint64(max(n, ^n))) + 7) / 8
	if n < 0 {
		s.tag(byte(tagZero - 1 - size))
	} else {
		s.tag(byte(tagZero + size))
	}
	for i := size - 1; i >= 0; i-- {
		s.out = append(s.out, byte(n>>(8*i)))
	}
}

// appendBytes ends with two zeros, and has a one after any other zero.
func (s *state) appendBytes(b []byte) {
	s.tag(tagBytes)
	for part := range bytes.SplitSeq(b, []byte{0}) {
		s.out = append(append(s.out, part...), 0, 1)
	}
	s.out[len(s.out)-1] = 0
}

// appendFloat has one zero and one NaN, as the keys of databases do.
func (s *state) appendFloat(f float64, size int) {
	if s.floats != nil && !math.IsInf(f, 0) {
		s.floats[float{f, size}] = true
	}
	switch {
	case math.IsNaN(f):
		s.varies = true
		s.tag(tagNaN)
	case f == 0:
		s.varies = s.varies || math.Signbit(f)
		s.tag(tagZero)
	default:
		s.tag(tagFloat)
		s.out = binary.BigEndian.AppendUint64(s.out, math.Float64bits(f))
	}
}

// decimal has a sign and digits without leading or trailing zeros, so equal numbers are equal structs.
type decimal struct {
	digits   string
	exponent int64
}

func newDecimal(integer string, exponent int64) decimal {
	unsigned, negative := strings.CutPrefix(integer, "-")
	unsigned = strings.TrimLeft(unsigned, "0")
	digits := strings.TrimRight(unsigned, "0")
	exponent += int64(len(unsigned) - len(digits))
	switch {
	case digits == "":
		return decimal{digits: "0"}
	case negative:
		return decimal{"-" + digits, exponent}
	}
	return decimal{digits, exponent}
}

// parseDecimal takes a JSON number. One with an exponent beyond 32 bits stays as it is.
func parseDecimal(text string) decimal {
	mantissa, exponent, _ := strings.Cut(strings.ToLower(text), "e")
	shift, err := strconv.ParseInt(cmp.Or(exponent, "0"), 10, 32)
	if err != nil {
		return decimal{digits: text}
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	return newDecimal(whole+fraction, shift-int64(len(fraction)))
}

func (s *state) appendDecimal(d decimal) {
	const longDigits = 19
	if d.exponent >= 0 && d.exponent < longDigits {
		if n, err := strconv.ParseInt(d.digits+strings.Repeat("0", int(d.exponent)), 10, 64); err == nil {
			s.appendInt(n)
			return
		}
	}
	s.tag(tagDecimal)
	s.appendInt(d.exponent)
	s.appendBytes([]byte(d.digits))
}
