package avro

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

// Mixed JSON is input from programs and from people. A value in Avro's JSON encoding keeps its meaning, and a readable
// form is accepted where that encoding has none of the same shape. Both forms of a decimal or a duration are strings:
// "12" is the number 12, and also the bytes of 12594. Such a string is refused if a person may have written it.

// writtenText matches printable ASCII, and a number with white space or a currency sign from Latin-1.
var writtenText = regexp.MustCompile(`^[ -~]*$|^[\s\x{a0}¢£¥.,+-]*\d[\s\x{a0}¢£¥\d.,]*$`)

// FromMixedJSON converts mixed JSON to the binary encoding.
func (s *Schema) FromMixedJSON(text []byte) ([]byte, error) { return s.fromMixedJSON(text, mixedInput) }

// FromPlainJSON is FromMixedJSON for the JSON of programs that do not know Avro. It takes a string that may be text or
// bytes for text, so "12" is the number 12.
func (s *Schema) FromPlainJSON(text []byte) ([]byte, error) { return s.fromMixedJSON(text, plainInput) }

func (s *Schema) fromMixedJSON(text []byte, purpose purpose) ([]byte, error) {
	if err := format.CheckSurrogates(text); err != nil {
		return nil, err
	}
	return s.fromJSON(text, purpose)
}

// mixedValue encodes either form of a logical type.
func (e *encoder) mixedValue(n *node, v any, depth int) error {
	text, isString := v.(string)
	_, isNumber := v.(json.Number)
	switch {
	case isString && (n.logical.isDecimal() || n.logical.name == "duration"):
		return e.byteString(n, text, depth)
	case isString && (n.kind == "string" || n.kind == "fixed" && utf8.RuneCountInString(text) == n.size),
		isNumber && (n.kind == "int" || n.kind == "long"):
		return e.plain(n, v, depth)
	}
	return e.logicalValue(n, v, depth)
}

// byteString encodes a decimal or a duration from a string of bytes.
func (e *encoder) byteString(n *node, text string, depth int) error {
	e.steps -= len(text) / 16
	if writtenText.MatchString(text) {
		if e.purpose != mixedInput {
			return e.logicalValue(n, text, depth)
		}
		remedy := "turn on the option readable"
		if n.logical.isDecimal() {
			remedy = "write the number without quotes, or " + remedy
		}
		return fmt.Errorf(`%.60q may be text or the bytes of this %s: %s; for bytes, write {"raw": "..."}`,
			text, n.logical, remedy)
	}
	if err := e.plain(n, text, depth); err != nil {
		return err
	}
	return checkDecimalBytes(n.logical, text)
}

// standardBranch returns the first branch of a union that holds v in Avro's JSON encoding, or -1. An earlier branch
// must not take v as a readable form.
func (e *encoder) standardBranch(n *node, v any, depth int) int {
	return slices.IndexFunc(n.children, func(branch *node) bool { return e.fits(branch, v, depth) })
}
