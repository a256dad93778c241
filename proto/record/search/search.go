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
		matches, _ := f.matchPath(r.Value, nil)
		return matches
	}
	return true
}

// matchPath looks for the path in a value, and in its plain form unless that is nil. A field that its object lacks
// counts as null, unless the other form has it.
func (f Filter) matchPath(value, plain []byte) (matches, exists bool) {
	documents := [][]byte{value}
	if plain != nil && !bytes.Equal(plain, value) {
		documents = append(documents, plain)
	}
	omitted := false
	for _, document := range documents {
		v, found := valueAt(document, f.path)
		if found == present && equals(v, string(f.text)) {
			return true, true
		}
		exists = exists || found == present
		omitted = omitted || found == lastFieldMissing
	}
	return omitted && !exists && equals(nil, string(f.text)), exists
}

// presence says how much of a path a document has.
type presence int

const (
	absent presence = iota
	lastFieldMissing
	present
)

func valueAt(document []byte, path []string) (v any, found presence) {
	d := json.NewDecoder(bytes.NewReader(document))
	d.UseNumber()
	if err := d.Decode(&v); err != nil {
		return nil, absent
	}
	found = present
	for _, name := range path {
		switch in := v.(type) {
		case map[string]any:
			field, ok := in[name]
			if !ok {
				found = lastFieldMissing
			}
			v = field
		case []any:
			i, err := strconv.Atoi(name)
			if err != nil || i < 0 || i >= len(in) {
				return nil, absent
			}
			v = in[i]
		default:
			return nil, absent
		}
	}
	return v, found
}

// equals compares a string without its quotes, and any other value in its compact JSON form.
func equals(v any, want string) bool {
	if s, ok := v.(string); ok {
		return s == want
	}
	text, err := json.Marshal(v)
	return err == nil && string(text) == want
}
