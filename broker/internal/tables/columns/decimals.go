package columns

import (
	"cmp"
	"encoding/base64"
	"math/big"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

const (
	maxPrecision = 38
	// maxDecimalDigits limits the digits and the scale of a decimal. PostgreSQL lets a column declare as many.
	maxDecimalDigits = 1000
	// scaleModulus is the range of the 11 bits in which PostgreSQL stores a column's scale.
	scaleModulus = 1 << 11
)

// isWrapped reports whether a scale stands for a negative one. Debezium reads PostgreSQL's bits without their sign, so
// numeric(5,-2) has the scale 2046, and its values have as many zeros after the point.
func isWrapped(scale int64) bool {
	return scaleModulus-maxDecimalDigits <= scale && scale < scaleModulus
}

// number is a decimal of any size. Its unscaled value is nil if it is malformed.
type number struct {
	unscaled *big.Int
	scale    int64
}

// decimalReader returns nil unless t is a decimal that its decoder has not made a typed.Decimal.
func decimalReader(t *typed.Type) func(typed.Value) number {
	name := t.Source.Logical
	// In Protobuf, Debezium's type is a nested message without its package.
	if name == "confluent.type.Decimal" || strings.HasSuffix(name, ".VariableScaleDecimal") {
		return structReader(t)
	}
	scale, err := strconv.ParseInt(t.Source.Parameters[typed.ScaleParameter], 10, 32)
	switch {
	case name != typed.ConnectDecimal || err != nil:
	case t.Kind == typed.Binary:
		return func(v typed.Value) number { return number{fromTwosComplement(v.Bytes), scale} }
	case t.Kind == typed.String && t.Source.JSONSchema:
		return func(v typed.Value) number { return parseBase64OrNumber(v.Bytes, scale) }
	case t.Kind == typed.String || t.Kind == typed.Double:
		return func(v typed.Value) number { return parseNumber(string(v.Bytes)) }
	}
	return nil
}

func structReader(t *typed.Type) func(typed.Value) number {
	scale, value := fieldIndex(t, "scale", typed.Int, typed.Long), fieldIndex(t, "value", typed.Binary, typed.String)
	for _, f := range t.Fields {
		known := f.Name == "scale" || f.Name == "value" || f.Name == "precision"
		if !known && sourceOf(f.Type).Form != typed.Undeclared {
			return nil
		}
	}
	if scale < 0 || value < 0 {
		return nil
	}
	return func(v typed.Value) number {
		b := v.Items[value].Bytes
		var err error
		if t.Fields[value].Type.Kind == typed.String {
			b, err = base64.StdEncoding.AppendDecode(nil, b)
		}
		if err != nil || v.Items[value].Null || v.Items[scale].Null {
			return number{}
		}
		return number{fromTwosComplement(b), v.Items[scale].Int}
	}
}

// fromTwosComplement takes no bytes for 0, which is Protobuf's default.
func fromTwosComplement(b []byte) *big.Int {
	n := new(big.Int).SetBytes(b)
	if len(b) > 0 && int8(b[0]) < 0 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	}
	return n
}

// parseBase64OrNumber takes a text with both forms, such as 1234, for malformed.
func parseBase64OrNumber(text []byte, scale int64) number {
	switch written, encoded := parseNumber(string(text)), parseBase64(text, scale); {
	case encoded.unscaled == nil:
		return written
	case written.unscaled == nil:
		return encoded
	}
	return number{}
}

func parseBase64(text []byte, scale int64) number {
	b, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil || len(b) == 0 {
		return number{}
	}
	return number{fromTwosComplement(b), scale}
}

// parseNumber reads a JSON number.
func parseNumber(text string) number {
	mantissa, exponent, _ := strings.Cut(strings.ToLower(text), "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	shift, err := strconv.ParseInt(cmp.Or(exponent, "0"), 10, 32)
	if err != nil || len(mantissa) > 2*maxDecimalDigits {
		return number{}
	}
	unscaled, _ := new(big.Int).SetString(whole+fraction, 10)
	return number{unscaled, int64(len(fraction)) - shift}
}

// decimalType returns a string for decimals that have no fixed scale, or too many digits.
func decimalType(parameters map[string]string) *typed.Type {
	scale, err := strconv.ParseInt(parameters[typed.ScaleParameter], 10, 16)
	if err != nil {
		return stringType
	}
	if isWrapped(scale) {
		scale -= scaleModulus
	}
	precision, err := strconv.ParseInt(parameters[typed.PrecisionParameter], 10, 32)
	if err != nil || precision < 1 {
		precision = maxPrecision + min(scale, 0)
	}
	// PostgreSQL and Oracle allow a negative scale, and one beyond the precision.
	precision = max(precision-min(scale, 0), scale)
	if precision > maxPrecision {
		return stringType
	}
	return &typed.Type{Kind: typed.Decimal, Precision: int(precision), Scale: int(max(scale, 0))}
}

// decimalColumn returns the type in which a place holds decimals of the type t, which is a Decimal or a String. Iceberg
// cannot change a column's scale, so the column only gains digits before the point.
func decimalColumn(at place, t *typed.Type) *typed.Type {
	switch at.kind() {
	case typed.String:
		return stringType
	case typed.Decimal:
		column, _ := Primitive(at.typ)
		needed := maxPrecision
		if t.Kind == typed.Decimal {
			needed = min(t.Precision-t.Scale+column.Scale, maxPrecision)
		}
		column.Precision = max(column.Precision, needed)
		return &column
	}
	return t
}

// fitDecimal fits a typed.Decimal to a column with another scale. One of Kafka Connect also fits a string, which is the
// column of a VariableScaleDecimal.
func fitDecimal(at place, t *typed.Type) (form, bool) {
	holdsDecimals := at.kind() == typed.Decimal || at.kind() == typed.String && t.Source.Logical == typed.ConnectDecimal
	if !holdsDecimals || at.accepts(t) {
		return form{}, false
	}
	return decimalForm(at, t, func(v typed.Value) number {
		return number{fromTwosComplement(v.Bytes), int64(t.Scale)}
	}), true
}

// fitDecimalBytes serves a decimal that a JSON Schema declares as a string of bytes with a scale. Unless the fitter is
// strict, it needs a decimal column, because one of strings or bytes may hold the values as they are encoded.
func (f *fitter) fitDecimalBytes(at place, t *typed.Type) (form, bool) {
	scale, err := strconv.ParseInt(t.Source.Parameters[typed.ScaleParameter], 10, 32)
	if t.Source.Logical != typed.JSONBytes || err != nil {
		return form{}, false
	}
	r := decimalForm(at, decimalType(t.Source.Parameters), func(v typed.Value) number {
		return parseBase64(v.Bytes, scale)
	})
	return r, f.strict || r.typ.Kind == typed.Decimal && at.accepts(r.typ)
}

func decimalForm(at place, declared *typed.Type, read func(typed.Value) number) form {
	t := decimalColumn(at, declared)
	limit := powerOfTen(int64(t.Precision))
	return form{typ: t, convert: func(v typed.Value) (typed.Value, error) {
		n := read(v).unwrapped()
		if !n.valid() {
			return v, at.cannotHold("a decimal that is malformed or has more than %d digits", maxDecimalDigits)
		}
		if t.Kind == typed.String {
			return typed.Value{Bytes: []byte(n.String())}, nil
		}
		unscaled, exact := n.rescale(int64(t.Scale))
		if !exact || unscaled.CmpAbs(limit) >= 0 {
			return v, at.cannotHold("%.60s, because it has the type %s", n, describe(t))
		}
		if unscaled.Sign() < 0 {
			unscaled.Add(unscaled, twoTo128)
		}
		return typed.Value{Bytes: unscaled.FillBytes(make([]byte, 16))}, nil
	}}
}

var twoTo128, decimalLimit = new(big.Int).Lsh(big.NewInt(1), 128), powerOfTen(maxDecimalDigits)

func powerOfTen(exponent int64) *big.Int {
	return new(big.Int).Exp(big.NewInt(10), big.NewInt(exponent), nil)
}

// unwrapped removes the zeros that a wrapped scale has added. It never changes the value.
func (n number) unwrapped() number {
	const bitsMax = 4 * (scaleModulus + maxDecimalDigits)
	if n.unscaled == nil || !isWrapped(n.scale) || n.unscaled.BitLen() > bitsMax {
		return n
	}
	if whole, exact := n.rescale(0); exact {
		return number{whole, 0}
	}
	return n
}

func (n number) valid() bool {
	scaleFits := -maxDecimalDigits <= n.scale && n.scale <= maxDecimalDigits
	return scaleFits && n.unscaled != nil && n.unscaled.CmpAbs(decimalLimit) < 0
}

func (n number) rescale(scale int64) (unscaled *big.Int, exact bool) {
	switch {
	case scale == n.scale:
		return n.unscaled, true
	case scale > n.scale:
		return new(big.Int).Mul(n.unscaled, powerOfTen(scale-n.scale)), true
	}
	unscaled, rest := new(big.Int).QuoRem(n.unscaled, powerOfTen(n.scale-scale), new(big.Int))
	return unscaled, rest.Sign() == 0
}

// String keeps trailing zeros, and uses no exponent.
func (n number) String() string {
	scale := max(n.scale, 0)
	unscaled, _ := n.rescale(scale)
	return new(big.Rat).SetFrac(unscaled, powerOfTen(scale)).FloatString(int(scale))
}
