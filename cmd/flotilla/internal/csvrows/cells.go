package csvrows

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// Untyped is the shape of a column without a schema.
var Untyped = typed.Shape{Text: true, EmptyText: true}

var (
	numberText = regexp.MustCompile(`^(?:\+|(-))?(\d*)(?:([.,])(\d+))?([eE][+-]?\d+)?$`)
	// groupedText matches a number whose point may also separate thousands.
	groupedText = regexp.MustCompile(`^[+-]?[1-9]\d{0,2}\.\d{3}$`)
	// epochText leaves out shorter numbers, which are more likely seconds, or dates such as 20260131.
	epochText = regexp.MustCompile(`^[1-9]\d{11,18}$`)
	// roundText matches a round integer as R abbreviates it. Excel's 1.23457E+15 has lost digits, and does not match.
	roundText = regexp.MustCompile(`^-?[1-9]([.,]\d{1,3})?e\+(0[5-9]|1[0-4])$`)

	// usualNulls are the null markers of R, MySQL, PostgreSQL and Excel.
	usualNulls = []string{"NA", "NULL", EscapedNull, "#N/A"}
	booleans   = map[string]string{
		"1": "true", "t": "true", "y": "true", "yes": "true", "0": "false", "f": "false", "n": "false", "no": "false",
	}
	nonFinite = map[string]string{
		"nan": "NaN", "inf": "Infinity", "infinity": "Infinity", "-inf": "-Infinity", "-infinity": "-Infinity",
	}
)

// Notation says how a file writes numbers, times and null.
type Notation struct {
	// HasCounts collects the columns that have had a Unix time in their field's unit. It may be nil.
	HasCounts map[string]bool

	DecimalMark string   // "." or ","; empty: a point, where that is unambiguous
	Delimiter   rune     // a semicolon suggests a locale in which a point separates thousands
	Nulls       []string // the markers that are null in every field
	Escaped     bool     // EscapedNull is one too
	TimeFormats []TimeFormat
	Zone        *time.Location // of times that name none; nil: unknown
	Warnings    *Warnings      // may be nil
}

// Field is what the cells of a column become.
type Field struct {
	Name       string // of the column
	Shape      typed.Shape
	Time       TimeType
	Schemaless bool
}

// IsNull reports whether a cell is a null marker. A usual marker is one without being named where it cannot be text.
func (n Notation) IsNull(cell string, literal bool, f Field) bool {
	word := strings.TrimSpace(cell)
	isOnlyTime := f.Time.Kind != 0 && !f.Time.InUnion && !f.Time.Unchecked
	if !f.Shape.Text || isOnlyTime {
		return slices.Contains(n.Nulls, word) || slices.Contains(usualNulls, word)
	}
	if literal {
		return false
	}
	if n.Escaped && cell == EscapedNull {
		return true
	}
	if len(n.Nulls) == 0 && slices.Contains(usualNulls, cell) {
		n.Warnings.Printf("column %.60q: %s is read as text: pass %s if it means null", f.Name, cell,
			flagText("--null", cell))
	}
	return slices.Contains(n.Nulls, cell)
}

// Value converts a cell to JSON. It returns nil if the field is to be left out.
func (n Notation) Value(cell string, literal bool, f Field) ([]byte, error) {
	word, isNull := strings.TrimSpace(cell), n.IsNull(cell, literal, f)
	switch {
	case isNull && (f.Shape.Null || f.Schemaless):
		return []byte("null"), nil
	case isNull:
		n.Warnings.Printf("column %.60q: the field cannot be null, so %.60q gives it its default, if it has one", f.Name,
			word)
		return nil, nil
	case cell == "" && f.Shape.EmptyText && (n.Escaped || len(n.Nulls) > 0): // null is written in another way
		return Quote(cell), nil
	case word == "", f.Time.Kind == 0, f.Time.InUnion && !isEpoch(word, f.Shape):
		return n.JSON(cell, f.Shape)
	}
	value, err := n.timeJSON(word, f)
	if err != nil && f.Time.Unchecked && n.Zone == nil && len(n.TimeFormats) == 0 {
		n.Warnings.Printf("column %.60q is stored as it is written, because %v", f.Name, err)
		return n.JSON(cell, f.Shape)
	}
	return value, err
}

// JSON converts a cell to a value of the shape. It returns nil for an empty cell if the shape has no empty value.
func (n Notation) JSON(cell string, shape typed.Shape) ([]byte, error) {
	word := strings.TrimSpace(cell)
	switch {
	case shape == Untyped, word == "" && shape.EmptyText && (cell != "" || !shape.Null):
		return Quote(cell), nil
	case word == "" && shape.Null:
		return []byte("null"), nil
	case word == "":
		return nil, nil
	case shape.Bool && (strings.EqualFold(word, "true") || strings.EqualFold(word, "false")):
		return []byte(strings.ToLower(word)), nil
	case shape.Nested && isNested(word):
		var compact bytes.Buffer
		err := json.Compact(&compact, []byte(word))
		return compact.Bytes(), err
	case isEpoch(word, shape):
		return []byte(word), nil
	case shape.Number && !shape.Text && nonFinite[strings.ToLower(word)] != "":
		return Quote(nonFinite[strings.ToLower(word)]), nil
	}
	if shape.Integer || shape.Number {
		number, err := n.number(word, shape.Number)
		// Where text is allowed too, a number must keep its spelling, so 007 stays text.
		if !shape.Text || err == nil && number == strings.Replace(word, ",", ".", 1) {
			return []byte(number), err
		}
	}
	switch {
	case shape.Text:
		return Quote(cell), nil
	case shape.Bool && booleans[strings.ToLower(word)] != "":
		return []byte(booleans[strings.ToLower(word)]), nil
	case shape.Bool:
		return nil, fmt.Errorf("%.60q is not true, false, t, f, yes, no, 1 or 0", cell)
	case shape.Nested:
		return nil, fmt.Errorf("%.60q is not a JSON object or array", cell)
	}
	return nil, fmt.Errorf("%.60q is not allowed: the schema has only null here", cell)
}

func isEpoch(word string, shape typed.Shape) bool {
	return shape.Timestamp && epochText.MatchString(word)
}

func isNested(word string) bool {
	return (word[0] == '{' || word[0] == '[') && json.Valid([]byte(word))
}

// number respells a number as JSON, with all its digits.
func (n Notation) number(word string, fractions bool) (string, error) {
	m := numberText.FindStringSubmatch(word)
	if m == nil || m[2]+m[4] == "" {
		return "", fmt.Errorf("%.60q is not a number: write it without units or thousands separators, or name it "+
			"with --null if it means null", word)
	}
	sign, whole, mark, fraction, exponent := m[1], strings.TrimLeft(m[2], "0"), m[3], m[4], m[5]
	if whole == "" {
		whole = "0"
	}
	switch {
	case !fractions && exponent == "" && (fraction == "" || fraction == "0" || fraction == "00"):
		return sign + whole, nil
	case !fractions && roundText.MatchString(word):
		return sign + whole + fraction + strings.Repeat("0", atoi(exponent[len("e+"):])-len(fraction)), nil
	case !fractions:
		return "", fmt.Errorf("%.60q is not an integer: write all its digits, without separators", word)
	case mark == "":
		return sign + whole + exponent, nil
	case n.DecimalMark == "" && (mark == "," || n.Delimiter == ';' && groupedText.MatchString(word)):
		return "", fmt.Errorf("%.60q is ambiguous: pass --decimal-mark '%s' if that is the decimal mark, or remove "+
			"the thousands separators", word, mark)
	case n.DecimalMark != "" && mark != n.DecimalMark:
		return "", fmt.Errorf("%.60q does not have the decimal mark '%s': remove the thousands separators", word,
			n.DecimalMark)
	}
	return sign + whole + "." + fraction + exponent, nil
}

// Quote returns valid UTF-8 as a JSON string, in which <, > and & stay readable.
func Quote(text string) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(text) // a string and a buffer cannot fail
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}
