package keyid

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
)

func parseJSON(text []byte) (tree any, err error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	err = d.Decode(&tree)
	return tree, err
}

// appendJSON appends the value of a JSON text.
func (s *state) appendJSON(text []byte) {
	tree, err := parseJSON(text)
	if err != nil {
		s.tag(tagMalformed)
		s.appendBytes(text)
		return
	}
	s.appendTree(tree)
}

func (s *state) appendTree(tree any) {
	switch tree := tree.(type) {
	case nil:
		s.tag(tagNull)
	case bool:
		if tree {
			s.tag(tagTrue)
		} else {
			s.tag(tagFalse)
		}
	case string:
		s.appendBytes([]byte(tree))
	case json.Number:
		s.appendDecimal(parseDecimal(string(tree)))
	case []any:
		s.tag(tagNested)
		for _, element := range tree {
			s.appendTree(element)
		}
		s.tag(tagEnd)
	case map[string]any:
		s.tag(tagObject)
		for _, name := range slices.Sorted(maps.Keys(tree)) {
			s.appendBytes([]byte(name))
			s.appendTree(tree[name])
		}
		s.tag(tagEnd)
	}
}

// appendLayout appends a JSON text without the content of its primitive values. It reports whether one of them is a
// number that the key's floats cannot hold.
func (s *state) appendLayout(text []byte) (rounded bool) {
	for len(text) > 0 {
		size := 1
		switch c := text[0]; {
		case c == '"':
			size = s.measureString(text)
			if bytes.HasPrefix(bytes.TrimLeft(text[size:], " \t\r\n"), []byte(":")) {
				s.out = append(s.out, text[:size]...)
			} else {
				s.out = append(s.out, c)
				rounded = rounded || s.rounds(bytes.Trim(text[:size], `"`)) // Protobuf allows numbers in quotes.
			}
		case c == '-' || c >= '0' && c <= '9':
			size = len(text) - len(bytes.TrimLeft(text, "0123456789+-.eE"))
			s.varies = s.varies || bytes.ContainsAny(text[:size], ".eE")
			rounded = rounded || s.rounds(text[:size])
		case c < 'a' || c > 'z':
			s.out = append(s.out, c)
		}
		text = text[size:]
	}
	return rounded
}

// measureString returns the length of the string with which a text begins, and notes escapes that are optional.
func (s *state) measureString(text []byte) int {
	for i := 1; i < len(text)-1; i++ {
		switch text[i] {
		case '"':
			return i + 1
		case '\\':
			i++
			s.varies = s.varies || text[i] == 'u' || text[i] == '/'
		}
	}
	return len(text)
}

// appendRounded appends the numbers that the key's floats cannot hold, each with a hash of its path.
func (s *state) appendRounded(tree any, path [sha256.Size]byte) {
	switch tree := tree.(type) {
	case string, json.Number:
		if text := fmt.Sprint(tree); s.rounds([]byte(text)) {
			s.appendBytes(path[:shapeBytes])
			s.appendDecimal(parseDecimal(text))
		}
	case []any:
		for i, element := range tree {
			s.appendRounded(element, sha256.Sum256(fmt.Append(path[:], i)))
		}
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(tree)) {
			s.appendRounded(tree[name], sha256.Sum256(fmt.Append(path[:], name)))
		}
	}
}

func (s *state) rounds(number []byte) bool {
	if len(s.floats) == 0 {
		return false
	}
	return slices.ContainsFunc([]int{32, 64}, func(bits int) bool {
		f, err := strconv.ParseFloat(string(number), bits)
		if err != nil || !s.floats[float{f, bits}] {
			return false
		}
		return parseDecimal(string(number)) != parseDecimal(strconv.FormatFloat(f, 'e', -1, bits))
	})
}
