// Package search matches records against the filters that people type into the console and into 'flotilla consume'.
//
//	text               the key, the value, or a header's name or value contains the text
//	key:text           the key contains the text
//	value:text         the value contains the text
//	header:name=text   that header contains the text; header:name matches any value
//	.path.to=text      the value is JSON and has exactly that at the path; .items[0].price and $.path work, too
//
// Matching is case-sensitive. Callers decode keys and values that have a schema to JSON before they match them.
package search

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// FilterBytesMax is the length of the longest filter.
	FilterBytesMax = 4096
	// DecodedBytesMax is the size of the largest key or value that callers decode with its schema for a search. Larger
	// ones are matched as they are stored.
	DecodedBytesMax = 1 << 20
)

type scope int

const (
	everything scope = iota
	anywhere
	inKey
	inValue
	inHeader
	atPath
)

// Filter is a parsed filter. The zero value matches every record. A Filter is safe for concurrent use.
type Filter struct {
	scope  scope
	text   []byte
	header string
	path   []string
}

// Parse ignores white space around the filter. The empty filter matches every record. Text that has none of the
// special forms is searched for literally, so only a filter that is too long is an error.
func Parse(filter string) (Filter, error) {
	if len(filter) > FilterBytesMax {
		return Filter{}, fmt.Errorf("the filter has %d bytes: the limit is %d", len(filter), FilterBytesMax)
	}
	filter = strings.TrimSpace(filter)
	if filter == "" {
		return Filter{}, nil
	}
	if text, ok := strings.CutPrefix(filter, "key:"); ok {
		return Filter{scope: inKey, text: []byte(text)}, nil
	}
	if text, ok := strings.CutPrefix(filter, "value:"); ok {
		return Filter{scope: inValue, text: []byte(text)}, nil
	}
	if rest, ok := strings.CutPrefix(filter, "header:"); ok {
		name, text, _ := strings.Cut(rest, "=")
		return Filter{scope: inHeader, header: name, text: []byte(text)}, nil
	}
	if rest, ok := strings.CutPrefix(strings.TrimPrefix(filter, "$"), "."); ok {
		if path, text, ok := strings.Cut(rest, "="); ok {
			names := strings.FieldsFunc(path, func(r rune) bool { return strings.ContainsRune(".[]", r) })
			return Filter{scope: atPath, path: names, text: []byte(text)}, nil
		}
	}
	return Filter{scope: anywhere, text: []byte(filter)}, nil
}

// Match reports whether the record passes the filter. It reads the key, the value and the headers.
func (f Filter) Match(r *record.Record) bool {
	switch f.scope {
	case anywhere:
		return bytes.Contains(r.Key, f.text) || bytes.Contains(r.Value, f.text) ||
			slices.ContainsFunc(r.Headers, func(h record.HeaderField) bool {
				return bytes.Contains([]byte(h.Key), f.text) || bytes.Contains(h.Value, f.text)
			})
	case inKey:
		return bytes.Contains(r.Key, f.text)
	case inValue:
		return bytes.Contains(r.Value, f.text)
	case inHeader:
		return slices.ContainsFunc(r.Headers,
			func(h record.HeaderField) bool { return h.Key == f.header && bytes.Contains(h.Value, f.text) })
	case atPath:
		return hasAt(r.Value, f.path, string(f.text))
	}
	return true
}

// hasAt reports whether a JSON document has a value at a path. A string is compared without its quotes, and any other
// value in its compact JSON form. A missing field of an object counts as null.
func hasAt(document []byte, path []string, want string) bool {
	d := json.NewDecoder(bytes.NewReader(document))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		return false
	}
	for _, name := range path {
		switch in := v.(type) {
		case map[string]any:
			v = in[name]
		case []any:
			i, err := strconv.Atoi(name)
			if err != nil || i < 0 || i >= len(in) {
				return false
			}
			v = in[i]
		default:
			return false
		}
	}
	if s, ok := v.(string); ok {
		return s == want
	}
	text, err := json.Marshal(v)
	return err == nil && string(text) == want
}
