package avro

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

// Readable JSON shows a logical type as the text that people write, and everything else in Avro's JSON encoding.
// A stored value that has no such text, such as a decimal with more digits than its precision, is shown as
// {"raw": VALUE} with VALUE in Avro's JSON encoding. So each value that is shown converts back to the same value.
const rawKey = "raw"

// logical is a logical type. The zero value means none.
type logical struct {
	name             string
	precision, scale int           // of a decimal; an invalid decimal has the precision 0
	unit             time.Duration // of a time or a timestamp
}

var timeUnits = map[string]time.Duration{
	"time-millis": time.Millisecond, "time-micros": time.Microsecond,
	"timestamp-millis": time.Millisecond, "timestamp-micros": time.Microsecond, "timestamp-nanos": time.Nanosecond,
	"local-timestamp-millis": time.Millisecond, "local-timestamp-micros": time.Microsecond,
	"local-timestamp-nanos": time.Nanosecond,
}

const uuidBytes, durationBytes = 16, 12

// logicalOf ignores a logical type that is unknown or does not fit the underlying type, as the specification says.
func logicalOf(n *node) logical {
	name, _ := n.def.Values["logicalType"].(string)
	l, fits := logical{name: name, unit: timeUnits[name]}, false
	switch name {
	case "decimal":
		l.precision, l.scale = decimalShape(n)
		fits = n.kind == "bytes" || n.kind == "fixed"
	case "big-decimal":
		fits = n.kind == "bytes"
	case "uuid":
		fits = n.kind == "string" || n.size == uuidBytes
	case "duration":
		fits = n.size == durationBytes
	case "date", "time-millis":
		fits = n.kind == "int"
	default:
		fits = n.kind == "long" && l.unit != 0
	}
	if !fits {
		return logical{}
	}
	return l
}

func decimalShape(n *node) (precision, scale int) {
	attribute := func(key string) int {
		v, present := n.def.Values[key]
		number, _ := v.(json.Number)
		i, err := strconv.ParseInt(string(number), 10, 32)
		if err != nil && present {
			return -1
		}
		return int(i)
	}
	precision, scale = attribute("precision"), attribute("scale")
	overflows := n.kind == "fixed" && float64(precision) > math.Log10(2)*(8*float64(n.size)-1)
	if scale < 0 || scale > precision || overflows {
		return 0, 0
	}
	return precision, scale
}

// markMisplacedDecimal makes bytes an invalid decimal if the field, and not the type, declares the decimal. Libraries
// disagree on such a field, so text must not be stored in it as bytes.
func markMisplacedDecimal(f field, n *node) {
	if f.def.Values["logicalType"] != "decimal" {
		return
	}
	candidates := []*node{n}
	if n.kind == "union" {
		candidates = n.children
	}
	for _, c := range candidates {
		if c.kind == "bytes" && c.logical.name == "" {
			c.logical.name = "decimal"
		}
	}
}

// keys returns the attributes that Confluent's normalization puts before the custom ones.
func (l logical) keys() []string {
	switch {
	case l.name == "" || l.name == "decimal" && l.precision == 0:
		return nil
	case l.name != "decimal":
		return []string{"logicalType"}
	case l.scale == 0:
		return []string{"logicalType", "precision"}
	}
	return []string{"logicalType", "precision", "scale"}
}

func (l logical) String() string {
	if l.precision > 0 {
		return fmt.Sprintf("decimal(%d,%d)", l.precision, l.scale)
	}
	return l.name
}

func (l logical) isDecimal() bool { return l.name == "decimal" || l.name == "big-decimal" }

// logicalValue encodes the readable form of a logical type.
func (e *encoder) logicalValue(n *node, v any, depth int) error {
	var text string
	switch v := v.(type) {
	case string:
		text = v
	case json.Number:
		text = string(v)
		if n.kind == "string" || n.kind == "fixed" && !n.logical.isDecimal() {
			return mismatch{n, v}
		}
	case *format.Object:
		if raw, ok := v.Values[rawKey]; ok && len(v.Keys) == 1 {
			return e.plain(n, raw, depth)
		}
		return mismatch{n, v}
	default:
		return mismatch{n, v}
	}
	e.steps -= len(text) / 16
	_, isNumber := v.(json.Number)
	if err := e.logicalText(n, text, isNumber); err != nil {
		return fmt.Errorf("%.60s is not a value of this %s: %w", format.AppendJSON(nil, v), n.logical, err)
	}
	return nil
}

func (e *encoder) logicalText(n *node, text string, isNumber bool) (err error) {
	var b []byte
	switch l := n.logical; {
	case n.kind == "int" || n.kind == "long":
		return e.temporal(n, text, isNumber)
	case l.isDecimal():
		b, err = parseDecimal(n, text)
	case l.name == "duration":
		b, err = parseDuration(text)
	case !uuidText.MatchString(text):
		err = errors.New("write it as 123e4567-e89b-12d3-a456-426614174000")
	case n.kind == "string":
		b = []byte(text)
	default:
		b, err = hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	}
	if n.kind != "fixed" {
		e.integer(len(b))
	}
	e.out = append(e.out, b...)
	return err
}

var uuidText = regexp.MustCompile(`^[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}$`)

// logicalValue writes the readable form of a logical type.
func (d *decoder) logicalValue(n *node, depth int) {
	in, start := d.in, len(d.out)
	d.plain(n, depth)
	if d.err != nil {
		return
	}
	plain := string(d.out[start:])
	d.out = d.out[:start]
	if text, ok := readableText(n, &decoder{in: in}); ok {
		d.write(`"`, text, `"`)
	} else {
		d.write(`{"`, rawKey, `":`, plain, "}")
	}
}

// readableText reads a valid encoding of n's underlying type.
func readableText(n *node, d *decoder) (text string, ok bool) {
	if n.kind == "int" || n.kind == "long" {
		return n.logical.formatTemporal(d.integer(n.kind, math.MinInt64, math.MaxInt64))
	}
	switch b := d.content(n); {
	case n.logical.isDecimal():
		return formatDecimal(n.logical, b)
	case n.logical.name == "duration":
		return formatDuration(b), true
	case n.kind == "string":
		return string(b), uuidText.Match(b)
	default:
		return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:]), true
	}
}
