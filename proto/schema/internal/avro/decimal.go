package avro

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

// maxDigits limits the digits and the scale of a decimal in readable JSON, because converting more is slow.
const maxDigits = 1000

var (
	decimalText = regexp.MustCompile(`^[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d{1,4})?$`)

	errNotDecimal     = errors.New(`write a number such as "12.34"`)
	errTooManyDigits  = fmt.Errorf("it has more than %d digits", maxDigits)
	errInvalidDecimal = errors.New(`the type has no valid precision and scale, so give its bytes as {"raw": "..."}`)
)

// number is digits times ten to the power of exponent. The digits have no zero at either end, so zero has none.
type number struct {
	negative bool
	digits   string
	exponent int
	places   int // the scale as written
}

func parseNumber(text string) (n number, ok bool) {
	if !decimalText.MatchString(text) {
		return n, false
	}
	mantissa, exponent, _ := strings.Cut(strings.ToLower(strings.TrimLeft(text, "+-")), "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	shift, _ := strconv.Atoi(cmp.Or(exponent, "0"))
	n.places = len(fraction) - shift
	all := strings.TrimLeft(whole+fraction, "0")
	n.digits = strings.TrimRight(all, "0")
	if n.digits != "" {
		n.negative, n.exponent = text[0] == '-', len(all)-len(n.digits)-n.places
	}
	return n, true
}

// keepsDigits reports whether f, the float nearest to text, has every significant digit of text.
func keepsDigits(text string, f float64, bits int) bool {
	want, _ := parseNumber(text)
	for _, precision := range []int{-1, len(want.digits) - 1} {
		got, _ := parseNumber(strconv.FormatFloat(f, 'e', precision, bits))
		if got.digits == want.digits && got.exponent == want.exponent {
			return true
		}
	}
	return false
}

// parseDecimal returns the bytes of a decimal or a big-decimal. It never rounds.
func parseDecimal(n *node, text string) ([]byte, error) {
	l := n.logical
	v, ok := parseNumber(text)
	if l.name == "big-decimal" {
		l.precision, l.scale = maxDigits, v.places
	}
	zeros := v.exponent + l.scale
	if v.digits == "" { // zero fits any scale
		zeros = 0
	}
	switch {
	case l.precision == 0:
		return nil, errInvalidDecimal
	case !ok:
		return nil, errNotDecimal
	case zeros < 0:
		return nil, fmt.Errorf("it has more than %d digits after the point", l.scale)
	case len(v.digits)+zeros > maxDigits, max(l.scale, -l.scale, n.size) > maxDigits:
		return nil, errTooManyDigits
	case len(v.digits)+zeros > l.precision:
		return nil, fmt.Errorf("it has more than %d digits before the point", l.precision-l.scale)
	}
	unscaled, _ := new(big.Int).SetString("0"+v.digits+strings.Repeat("0", zeros), 10)
	if v.negative {
		unscaled.Neg(unscaled)
	}
	b := twosComplement(unscaled, n.size)
	if l.name == "big-decimal" {
		b = binary.AppendVarint(append(binary.AppendVarint(nil, int64(len(b))), b...), int64(l.scale))
	}
	return b, nil
}

// twosComplement returns v in big-endian order, in as few bytes as possible but at least size.
func twosComplement(v *big.Int, size int) []byte {
	magnitude := v
	if v.Sign() < 0 {
		magnitude = new(big.Int).Not(v)
	}
	b := magnitude.FillBytes(make([]byte, max(size, magnitude.BitLen()/8+1)))
	for i := 0; i < len(b) && v.Sign() < 0; i++ {
		b[i] = ^b[i]
	}
	return b
}

// formatDecimal returns the text of a decimal or a big-decimal, if parseDecimal would accept it.
func formatDecimal(l logical, b []byte) (text string, ok bool) {
	if l.name == "big-decimal" {
		d := decoder{in: b}
		b = d.take(d.length())
		l.precision, l.scale = maxDigits, int(d.integer("scale", -maxDigits, maxDigits))
		if d.err != nil || len(d.in) > 0 {
			return "", false
		}
	}
	if len(b) == 0 || len(b) > maxDigits || l.scale > maxDigits {
		return "", false
	}
	v, sign := new(big.Int).SetBytes(b), ""
	if b[0] >= 0x80 {
		sign = "-"
		v.Sub(new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))), v)
	}
	digits := v.String()
	switch {
	case len(digits) > min(l.precision, maxDigits):
		return "", false
	case l.scale < 0:
		return fmt.Sprintf("%s%sE+%d", sign, digits, -l.scale), true
	case l.scale == 0:
		return sign + digits, true
	}
	digits = strings.Repeat("0", max(0, l.scale+1-len(digits))) + digits
	point := len(digits) - l.scale
	return sign + digits[:point] + "." + digits[point:], true
}

// checkDecimalBytes checks a decimal in Avro's JSON encoding, where each character is one byte of the unscaled value.
// It refuses a value that exceeds the precision, which is what most numbers written as text do.
func checkDecimalBytes(l logical, text string) error {
	var b bytes.Buffer
	for _, r := range text {
		b.WriteByte(byte(r))
	}
	if l.precision == 0 || l.precision > maxDigits || b.Len() == 0 || b.Len() > maxDigits {
		return nil
	}
	if _, ok := formatDecimal(l, b.Bytes()); !ok {
		return fmt.Errorf("%.60q exceeds this %s: in Avro's JSON encoding, each character is a byte of the number", text, l)
	}
	return nil
}
