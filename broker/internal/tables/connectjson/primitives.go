package connectjson

import (
	"bytes"
	"encoding/base64"
	"math/big"
	"strconv"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// decimalDigitsMax bounds the length, the exponent and the scale of a decimal that is a JSON number. Debezium writes
// up to 2,047 zeros after the point for a negative scale of PostgreSQL.
const decimalDigitsMax = 3072

func primitive(t *typed.Type, text []byte) (typed.Value, error) {
	switch t.Kind {
	case typed.Bool:
		return boolean(text)
	case typed.Int:
		return integer(text, 32)
	case typed.Long:
		return integer(text, 64)
	case typed.Float:
		return float(text, 32)
	case typed.Double:
		return float(text, 64)
	}
	content, quoted := unquote(text)
	switch {
	case !quoted && t.Kind == typed.Binary && t.Source.Logical == typed.ConnectDecimal:
		return numericDecimal(text, t.Source.Parameters[typed.ScaleParameter])
	case !quoted:
		return typed.Value{}, misfit(text, "a string")
	case t.Kind == typed.String:
		return typed.Value{Bytes: content}, nil
	}
	decoded, err := base64.StdEncoding.AppendDecode([]byte{}, content)
	if err != nil {
		return typed.Value{}, misfit(text, "base64")
	}
	return typed.Value{Bytes: decoded}, nil
}

func boolean(text []byte) (typed.Value, error) {
	switch string(text) {
	case "true":
		return typed.Value{Int: 1}, nil
	case "false":
		return typed.Value{}, nil
	}
	return typed.Value{}, misfit(text, "a boolean")
}

func integer(text []byte, bits int) (typed.Value, error) {
	n, err := strconv.ParseInt(string(text), 10, bits)
	if err != nil {
		return typed.Value{}, misfit(text, "an integer of "+strconv.Itoa(bits)+" bits")
	}
	return typed.Value{Int: n}, nil
}

func float(text []byte, bits int) (typed.Value, error) {
	switch string(text) {
	case `"NaN"`, `"Infinity"`, `"-Infinity"`:
		text, _ = unquote(text)
	}
	f, err := strconv.ParseFloat(string(text), bits)
	if err != nil {
		return typed.Value{}, misfit(text, "a number of "+strconv.Itoa(bits)+" bits")
	}
	return typed.Value{Float: f}, nil
}

// numericDecimal turns a number of decimal.format=NUMERIC into the bytes that the default format has. The schema does
// not say which format its payloads use.
func numericDecimal(text []byte, scale string) (typed.Value, error) {
	mantissa, exponent := text, "0"
	if at := bytes.IndexAny(text, "eE"); at >= 0 {
		mantissa, exponent = text[:at], string(text[at+1:])
	}
	shift, shiftFits := smallInteger(exponent)
	places, placesFit := smallInteger(scale)
	var unscaled *big.Rat
	if shiftFits && placesFit && len(text) <= decimalDigitsMax {
		unscaled, _ = new(big.Rat).SetString(string(mantissa) + "e" + strconv.Itoa(shift+places))
	}
	if unscaled == nil || !unscaled.IsInt() {
		return typed.Value{}, misfit(text, "a decimal with the scale of its schema")
	}
	n := unscaled.Num()
	size := n.BitLen()/8 + 1
	if n.Sign() < 0 {
		n.Add(n, new(big.Int).Lsh(big.NewInt(1), uint(8*size)))
	}
	return typed.Value{Bytes: n.FillBytes(make([]byte, size))}, nil
}

func smallInteger(text string) (int, bool) {
	n, err := strconv.Atoi(text)
	return n, err == nil && -decimalDigitsMax <= n && n <= decimalDigitsMax
}
