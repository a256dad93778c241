package keyid

// A Protobuf schema, or one that a user has written, may declare Debezium's timestamps and JSON as plain strings.
// Their spellings must stay apart, since a text column can hold both. So the census only notes their styles.

import (
	"bytes"
	"encoding/json"
)

// Styles is a set of ways in which strings were written. It is a stored format.
type Styles uint8

const (
	paddedFraction Styles = 1 << iota
	spacedJSON
	compactJSON
)

func (s *state) noteStyle(text []byte) {
	switch {
	case len(text) == 0:
	case text[len(text)-1] == 'Z':
		s.noteFraction(text[:len(text)-1])
	case (text[0] == '{' || text[0] == '[') && bytes.ContainsAny(text, ",:"):
		var compact bytes.Buffer
		if err := json.Compact(&compact, text); err != nil {
			return
		}
		if compact.Len() < len(text) {
			s.styles |= spacedJSON
		} else {
			s.styles |= compactJSON
		}
	}
}

// noteFraction ignores a text that does not end like a time of day.
func (s *state) noteFraction(text []byte) {
	clock, fraction, _ := bytes.Cut(text, []byte("."))
	if n := len(clock); n < len("00:00:00") || clock[n-3] != ':' || clock[n-6] != ':' {
		return
	}
	s.fractions = s.fractions*31 + uint32(len(fraction)) + 1
	if bytes.HasSuffix(fraction, []byte("0")) {
		s.styles |= paddedFraction
	}
}

// MixedStrings reports whether keys with different IDs may stand for one timestamp or JSON value.
func (c *Census) MixedStrings() bool {
	times := c.Styles&paddedFraction != 0 && len(c.Fractions) > 1
	return times || c.Styles&spacedJSON != 0 && c.Styles&compactJSON != 0
}
