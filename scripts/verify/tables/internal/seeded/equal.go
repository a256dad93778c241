package seeded

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A kind says which text the database returns for a value, and which values of an Iceberg table are equal to it.
type kind int

const (
	text       kind = iota
	boolean         // 0 or 1
	integer         // digits
	decimal         // digits with a point
	single          // a floating-point number of 32 bits
	double          // a floating-point number of 64 bits
	binary          // hexadecimal digits
	bits            // binary digits
	document        // JSON
	date            // microseconds since 1970
	timestamp       // the same
	instant         // the same, in UTC
	clock           // microseconds since midnight
	zonedClock      // a time of day in UTC
	interval        // microseconds
	geometry        // the SRID, a space, and the well-known binary in hexadecimal digits
	figure          // a geometric type of PostgreSQL
)

// split returns the type and the text of a primitive value of the engine, which has the form "TYPE:TEXT".
func split(got any) (of, value string) {
	whole, _ := got.(string)
	of, value, _ = strings.Cut(whole, ":")
	return of, value
}

// equal compares a value of the database with one of the engine.
func (p *Plan) equal(of columnType, want, got any) bool {
	elements, isList := got.([]any)
	switch want := want.(type) {
	case string:
		return p.equalScalar(of.kind, want, got)
	case []any:
		return isList && slices.EqualFunc(want, elements, func(w, g any) bool { return p.equal(of, w, g) })
	}
	if p.format == protobuf && isList { // a repeated field cannot be null
		return len(elements) == 0
	}
	return got == nil
}

func (p *Plan) equalScalar(k kind, want string, got any) bool {
	of, value := split(got)
	switch k {
	case boolean: // MySQL's is an integer
		return got == "bool:"+want || equalNumber(want, got)
	case integer, clock:
		return equalNumber(want, got)
	case decimal:
		return equalNumber(want, got) || p.modes[decimalMode] == "double" && equalFloat(want, got, 64)
	case single:
		return equalFloat(want, got, 32)
	case double:
		return equalFloat(want, got, 64)
	case binary:
		return equalText(p.encodeBinary(want), got)
	case bits:
		number, _ := new(big.Int).SetString(want, 2)
		data, ok := content(got)
		slices.Reverse(data)
		return ok && number.Cmp(new(big.Int).SetBytes(data)) == 0
	case document:
		return equalDocument(want, got)
	case date, timestamp, instant:
		return p.equalTime(k, want, got)
	case zonedClock:
		at, err := time.Parse("15:04:05Z07:00", value)
		return err == nil && at.UTC().Format("15:04:05.999999") == want
	case interval:
		return equalNumber(want, got) || of == "text" && intervalMicros(value) == want
	case geometry:
		got = asStruct(got)
		srid, wkb, _ := strings.Cut(strings.ToLower(want), " ")
		return field(got, "srid") == "int:"+srid && field(got, "wkb") == "bytes:"+wkb
	case figure:
		return equalFigure(want, asStruct(got))
	}
	return equalText(want, got)
}

// hasType checks the type of a primitive value, where equal accepts several for the sake of altered columns.
func (p *Plan) hasType(k kind, got any) bool {
	switch of, _ := split(got); {
	case of == "":
		return true
	case k == geometry || k == figure:
		return false
	case k == integer || k == clock:
		return of == "int" || of == "decimal"
	case k == single || k == double:
		return of == "float"
	case k == bits || k == binary && p.modes[binaryMode] == "bytes":
		return of == "bytes"
	default:
		return of != "bytes"
	}
}

func field(got any, name string) any {
	fields, _ := got.(map[string]any)
	return fields[name]
}

// content returns the bytes of a string or binary value. A column keeps its type when one changes to the other.
func content(got any) (_ []byte, ok bool) {
	of, value := split(got)
	if of == "bytes" {
		data, err := hex.DecodeString(value)
		return data, err == nil
	}
	return []byte(value), of == "text"
}

func equalText(want string, got any) bool {
	data, ok := content(got)
	return ok && string(data) == want
}

func (p *Plan) encodeBinary(digits string) string {
	data, _ := hex.DecodeString(digits)
	switch p.modes[binaryMode] {
	case "base64":
		return base64.StdEncoding.EncodeToString(data)
	case "base64-url-safe":
		return base64.URLEncoding.EncodeToString(data)
	case "hex":
		return hex.EncodeToString(data)
	}
	return string(data)
}

func isNumeric(of string) bool {
	return slices.Contains([]string{"int", "float", "decimal", "text"}, of)
}

func equalNumber(want string, got any) bool {
	of, value := split(got)
	a, _ := new(big.Rat).SetString(want)
	b, _ := new(big.Rat).SetString(value)
	if a == nil || b == nil {
		return false
	}
	return isNumeric(of) && a.Cmp(b) == 0
}

func equalFloat(want string, got any, size int) bool {
	of, value := split(got)
	a, errA := strconv.ParseFloat(want, size)
	b, errB := strconv.ParseFloat(value, size)
	if errA != nil || errB != nil || !isNumeric(of) {
		return false
	}
	return a == b || math.IsNaN(a) && math.IsNaN(b)
}

func equalDocument(want string, got any) bool {
	parse := func(text string) (tree any) {
		decoder := json.NewDecoder(strings.NewReader(text))
		decoder.UseNumber()
		if err := decoder.Decode(&tree); err != nil {
			return err
		}
		return tree
	}
	if data, ok := content(got); ok {
		return reflect.DeepEqual(parse(want), parse(string(data)))
	}
	entries, isMap := got.([]any)
	pairs := map[string]any{}
	for _, entry := range entries {
		_, key := split(field(entry, "key"))
		pairs[key] = field(entry, "value")
		if of, value := split(pairs[key]); of == "text" {
			pairs[key] = value
		}
	}
	return isMap && reflect.DeepEqual(parse(want), pairs)
}

// equalTime follows the reference's section "Kafka Connect and Debezium".
func (p *Plan) equalTime(k kind, want string, got any) bool {
	if of, value := split(got); of == "text" && k == instant && p.format == protobuf {
		return equalInstantText(want, value)
	}
	column, unit := "timestamp:", time.Microsecond
	switch {
	case k == date:
		column, unit = "date:", 24*time.Hour
	case k == instant || p.modes[timeMode] == "connect":
		column = "timestamptz:"
	}
	switch want {
	case "Infinity":
		want = fmt.Sprint(time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC).Add(-unit).UnixMicro())
	case "-Infinity":
		want = fmt.Sprint(time.Time{}.UnixMicro())
	}
	return got == column+want
}

var trailingZeros = regexp.MustCompile(`(?:(\.\d*[1-9])|\.)0+Z$`)

// equalInstantText formats the database's value, because the package time cannot parse a year of five digits.
func equalInstantText(want, got string) bool {
	micros, err := strconv.ParseInt(want, 10, 64)
	if err != nil { // infinity
		return strings.EqualFold(want, got)
	}
	got = trailingZeros.ReplaceAllString(strings.TrimPrefix(got, "+"), "${1}Z")
	return got == time.UnixMicro(micros).UTC().Format(time.RFC3339Nano)
}

// intervalMicros reads an interval of ISO 8601. Its years and months have the lengths that PostgreSQL gives them.
func intervalMicros(iso string) string {
	var years, months, days, hours, minutes, seconds float64
	_, err := fmt.Sscanf(iso, "P%fY%fM%fDT%fH%fM%fS", &years, &months, &days, &hours, &minutes, &seconds)
	if err != nil {
		return ""
	}
	days += years*365.25 + months*30
	return fmt.Sprintf("%.0f", (((days*24+hours)*60+minutes)*60+seconds)*1e6)
}
