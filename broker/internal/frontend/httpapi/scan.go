package httpapi

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"unicode/utf8"
)

// depthMax bounds the nesting of JSON, and membersMax the fields or elements that the API itself interprets.
const depthMax, membersMax = 100, 10_000

// member is a field of an object, or an element of an array. Both parts are JSON.
type member struct{ name, value []byte }

// scanner checks JSON and finds the members of a value, in one pass and without copying. Values are stored as they
// were sent, so bulk produce has no use for a decoder's work.
type scanner struct {
	text    []byte
	at      int
	members []member // of the last value at depth 0; at most membersMax+1
	want    string   // what was expected, after a failure
}

func (s *scanner) fail(want string) bool {
	s.want = want
	return false
}

func (s *scanner) peek() byte {
	if s.at < len(s.text) {
		return s.text[s.at]
	}
	return 0
}

func (s *scanner) take(c byte) bool {
	if s.peek() != c {
		return false
	}
	s.at++
	return true
}

func (s *scanner) word(w string) bool {
	if len(s.text)-s.at < len(w) || string(s.text[s.at:s.at+len(w)]) != w {
		return false
	}
	s.at += len(w)
	return true
}

func (s *scanner) space() {
	for c := s.peek(); c <= ' ' && (c == ' ' || c == '\n' || c == '\r' || c == '\t'); c = s.peek() {
		s.at++
	}
}

func (s *scanner) value(depth int) bool {
	switch c := s.peek(); {
	case c == '"':
		return s.quoted()
	case c == '{':
		return s.container('}', depth)
	case c == '[':
		return s.container(']', depth)
	case c == '-' || '0' <= c && c <= '9':
		return s.number() || s.fail("a digit")
	}
	return s.word("null") || s.word("true") || s.word("false") || s.fail("a JSON value")
}

func (s *scanner) container(end byte, depth int) bool {
	if depth == depthMax {
		return s.fail(fmt.Sprintf("at most %d levels of nesting", depthMax))
	}
	s.at++
	if s.space(); s.take(end) {
		return true
	}
	for {
		var name []byte
		if start := s.at; end == '}' {
			if !s.quoted() {
				return false
			}
			name = s.text[start:s.at]
			if s.space(); !s.take(':') {
				return s.fail("a colon")
			}
			s.space()
		}
		start := s.at
		if !s.value(depth + 1) {
			return false
		}
		if depth == 0 && len(s.members) <= membersMax {
			s.members = append(s.members, member{name, s.text[start:s.at]})
		}
		if s.space(); !s.take(',') {
			return s.take(end) || s.fail("a comma or "+string(end))
		}
		s.space()
	}
}

func (s *scanner) quoted() bool {
	if !s.take('"') {
		return s.fail("a name in double quotes")
	}
	for {
		s.at += plainPrefix(s.text[s.at:])
		switch {
		case s.take('"'):
			return true
		case !s.take('\\'):
			return s.fail("a closing quote, or an escaped control character")
		case s.take('u'):
			for range 4 {
				if strings.IndexByte("0123456789abcdefABCDEF", s.peek()) < 0 {
					return s.fail("a hexadecimal digit")
				}
				s.at++
			}
		case strings.IndexByte(`"\/bfnrt`, s.peek()) >= 0:
			s.at++
		default:
			return s.fail(`an escape sequence such as \\`)
		}
	}
}

// plainPrefix counts the bytes before the first quote, backslash or control character.
func plainPrefix(b []byte) (n int) {
	const ones = 0x0101010101010101
	for ; len(b)-n >= 8; n += 8 { // a subtraction sets the high bit of an ASCII byte only if one of the eight is special
		w := binary.LittleEndian.Uint64(b[n:])
		if ((w-' '*ones)|((w^'"'*ones)-ones)|((w^'\\'*ones)-ones))&^w&(0x80*ones) != 0 {
			break
		}
	}
	for n < len(b) && b[n] >= ' ' && b[n] != '"' && b[n] != '\\' {
		n++
	}
	return n
}

func (s *scanner) number() bool {
	s.take('-')
	if !s.take('0') && !s.digits() || s.take('.') && !s.digits() {
		return false
	}
	if !s.take('e') && !s.take('E') {
		return true
	}
	if !s.take('+') {
		s.take('-')
	}
	return s.digits()
}

func (s *scanner) digits() bool {
	start := s.at
	for '0' <= s.peek() && s.peek() <= '9' {
		s.at++
	}
	return s.at > start
}

// problem describes the failure of a value that begins at start.
func (s *scanner) problem(start int) *problem {
	found := "the end of the body"
	if r, n := utf8.DecodeRune(s.text[s.at:]); n > 0 {
		column := 1 + utf8.RuneCount(s.text[bytes.LastIndexAny(s.text[:s.at], "\r\n")+1:s.at])
		found = fmt.Sprintf("%q at %d:%d", r, lineAt(s.text, s.at), column)
		if r == 0 {
			found += "; UTF-16 needs a byte order mark"
		}
	}
	return invalid("", "invalid JSON: expected %s, found %s", s.want, found).on(lineAt(s.text, start))
}
