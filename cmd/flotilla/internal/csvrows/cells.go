package csvrows

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"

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
)

// Notation says how a file writes numbers.
type Notation struct {
	DecimalMark string // "." or ","; empty: a point, where that is unambiguous
	Delimiter   rune   // a semicolon suggests a locale in which a point separates thousands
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
	case shape.Timestamp && epochText.MatchString(word):
		return []byte(word), nil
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
	case shape.Bool && word == "1":
		return []byte("true"), nil
	case shape.Bool && word == "0":
		return []byte("false"), nil
	case shape.Bool:
		return nil, fmt.Errorf("%.60q is not true, false, 1 or 0", cell)
	case shape.Nested:
		return nil, fmt.Errorf("%.60q is not a JSON object or array", cell)
	}
	return nil, fmt.Errorf("%.60q is not allowed: the schema has only null here", cell)
}

func isNested(word string) bool {
	return (word[0] == '{' || word[0] == '[') && json.Valid([]byte(word))
}

// number respells a number as JSON, with all its digits.
func (n Notation) number(word string, fractions bool) (string, error) {
	m := numberText.FindStringSubmatch(word)
	if m == nil || m[2]+m[4] == "" {
		return "", fmt.Errorf("%.60q is not a number: write it without units or thousands separators", word)
	}
	sign, whole, mark, fraction, exponent := m[1], strings.TrimLeft(m[2], "0"), m[3], m[4], m[5]
	if whole == "" {
		whole = "0"
	}
	switch {
	case !fractions && exponent == "" && (fraction == "" || fraction == "0" || fraction == "00"):
		return sign + whole, nil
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
