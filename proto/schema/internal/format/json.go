package format

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Exact arithmetic on longer numbers is slow.
const (
	maxNumberBytes    = 1000
	maxExponentDigits = 3
)

// CheckJSON checks that text is one JSON value within the limits on nesting and numbers.
func CheckJSON(text []byte) error {
	if !utf8.Valid(text) {
		return errors.New("invalid JSON: not UTF-8")
	}
	if !json.Valid(text) {
		return fmt.Errorf("invalid JSON: %w", json.Unmarshal(text, new(json.RawMessage)))
	}
	for i, depth := 0, 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			for i++; text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case c == '{' || c == '[':
			if depth++; depth > MaxDepth {
				return ErrTooDeep
			}
		case c == '}' || c == ']':
			depth--
		case c >= '0' && c <= '9':
			number := text[i : len(text)-len(bytes.TrimLeft(text[i:], "0123456789.eE+-"))]
			e := bytes.IndexAny(number, "eE")
			if len(number) > maxNumberBytes || e >= 0 && len(bytes.TrimLeft(number[e+1:], "+-0")) > maxExponentDigits {
				return fmt.Errorf("number %.40s is out of range", number)
			}
			i += len(number) - 1
		}
	}
	return nil
}

// CheckSurrogates refuses an escaped surrogate without its partner, which ParseJSON would replace with U+FFFD.
func CheckSurrogates(text []byte) error {
	const escapeBytes = len(`\u0000`)
	unitAt := func(i int) rune {
		if i+escapeBytes > len(text) || text[i] != '\\' || text[i+1] != 'u' {
			return 0
		}
		unit, _ := strconv.ParseUint(string(text[i+2:i+escapeBytes]), 16, 16)
		return rune(unit)
	}
	for i := 0; i < len(text); i++ {
		switch unit := unitAt(i); {
		case text[i] != '\\':
		case !utf16.IsSurrogate(unit):
			i++
		case utf16.DecodeRune(unit, unitAt(i+escapeBytes)) == unicode.ReplacementChar:
			return fmt.Errorf(`\u%04x is half of a character`, unit)
		default:
			i += 2*escapeBytes - 1
		}
	}
	return nil
}

// Object is a JSON object that keeps the order of its keys.
type Object struct {
	Keys   []string
	Values map[string]any
}

// Set replaces the value of a key, or appends the key.
func (o *Object) Set(key string, v any) {
	if _, ok := o.Values[key]; !ok {
		o.Keys = append(o.Keys, key)
	}
	o.Values[key] = v
}

// Delete removes a key.
func (o *Object) Delete(key string) {
	delete(o.Values, key)
	o.Keys = slices.DeleteFunc(o.Keys, func(k string) bool { return k == key })
}

// ParseJSON returns text as a tree of *Object, []any, string, json.Number, bool and nil.
func ParseJSON(text string) (any, error) {
	if err := CheckJSON([]byte(text)); err != nil {
		return nil, err
	}
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	return readValue(d)
}

func readValue(d *json.Decoder) (any, error) {
	token, err := d.Token()
	if _, nested := token.(json.Delim); !nested {
		return token, err
	}
	var items []any
	for d.More() {
		item, err := readValue(d)
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	if _, err := d.Token(); err != nil || token == json.Delim('[') {
		return items, err
	}
	o := &Object{Values: map[string]any{}}
	for pair := range slices.Chunk(items, 2) {
		o.Set(pair[0].(string), pair[1])
	}
	return o, nil
}

// SortKeys sorts the keys of every object in a tree.
func SortKeys(v any) {
	switch v := v.(type) {
	case *Object:
		slices.Sort(v.Keys)
		for _, item := range v.Values {
			SortKeys(item)
		}
	case []any:
		for _, item := range v {
			SortKeys(item)
		}
	}
}

// AppendJSON appends a tree without whitespace, and a map in it with sorted keys. Stored fingerprints depend on the
// exact output.
func AppendJSON(b []byte, v any) []byte {
	switch v := v.(type) {
	case *Object:
		b = append(b, '{')
		for i, key := range v.Keys {
			if i > 0 {
				b = append(b, ',')
			}
			b = AppendJSON(append(AppendString(b, key), ':'), v.Values[key])
		}
		return append(b, '}')
	case map[string]any:
		return AppendJSON(b, &Object{Keys: slices.Sorted(maps.Keys(v)), Values: v})
	case []any:
		b = append(b, '[')
		for i, item := range v {
			if i > 0 {
				b = append(b, ',')
			}
			b = AppendJSON(b, item)
		}
		return append(b, ']')
	case string:
		return AppendString(b, v)
	case nil:
		return append(b, "null"...)
	}
	return fmt.Append(b, v)
}

// AppendString appends s as a JSON string.
func AppendString(b []byte, s string) []byte {
	b = append(b, '"')
	for _, r := range s {
		b = AppendRune(b, r)
	}
	return append(b, '"')
}

// AppendRune appends one character of a JSON string. It escapes all control characters.
func AppendRune(b []byte, r rune) []byte {
	if i := strings.IndexRune("\"\\\n\r\t", r); i >= 0 {
		return append(b, '\\', `"\nrt`[i])
	}
	if r < ' ' || r >= 0x7f && r < 0xa0 {
		return fmt.Appendf(b, `\u%04x`, r)
	}
	return utf8.AppendRune(b, r)
}
