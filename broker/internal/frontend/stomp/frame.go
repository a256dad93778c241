package stomp

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// version is a protocol version. CONNECT and CONNECTED frames are always encoded as in version 1.0.
type version string

const (
	v10 version = "1.0"
	v11 version = "1.1"
	v12 version = "1.2"
)

type frame struct {
	command string
	headers map[string]string
	body    []byte
}

// first returns the first of several synonymous headers that has a value.
func (f *frame) first(names ...string) string {
	for _, name := range names {
		if value := f.headers[name]; value != "" {
			return value
		}
	}
	return ""
}

func (f *frame) flag(names ...string) bool { return strings.EqualFold(f.first(names...), "true") }

// number reads an optional header into n.
func number[N int | int32 | int64 | uint8](f *frame, n *N, least, most N, names ...string) error {
	text := f.first(names...)
	if text == "" {
		return nil
	}
	value, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if err != nil || value < int64(least) || value > int64(most) {
		return invalidf("the header %s must be an integer from %d to %d", strings.Join(names, " or "), least, most)
	}
	*n = N(value)
	return nil
}

// encoder builds the head of a frame.
type encoder struct {
	b       []byte
	version version
}

func (v version) begin(buf []byte, command string) *encoder {
	return &encoder{append(append(buf, command...), '\n'), v}
}

func (e *encoder) header(name, value string) *encoder {
	e.escape(name, true)
	e.b = append(e.b, ':')
	e.escape(value, false)
	e.b = append(e.b, '\n')
	return e
}

// optional leaves out an empty header.
func (e *encoder) optional(name, value string) *encoder {
	if value == "" {
		return e
	}
	return e.header(name, value)
}

func (e *encoder) number(name string, n int64) *encoder {
	return e.header(name, strconv.FormatInt(n, 10))
}

// escape also protects the framing where a version has no escape, so that a sender cannot forge headers or frames.
func (e *encoder) escape(s string, name bool) {
	for _, r := range s {
		switch {
		case r == 0:
			e.b = utf8.AppendRune(e.b, utf8.RuneError)
		case r == '\n':
			e.b = append(e.b, `\n`...)
		case r == '\r' && e.version == v12:
			e.b = append(e.b, `\r`...)
		case r == ':' && (name || e.version != v10):
			e.b = append(e.b, `\c`...)
		case r == '\\' && e.version != v10:
			e.b = append(e.b, `\\`...)
		default:
			e.b = utf8.AppendRune(e.b, r)
		}
	}
}

// frameEnd follows a body. Clients ignore the line feed, which helps people who use a terminal.
var frameEnd = []byte("\x00\n")

func (e *encoder) head() []byte { return append(e.b, '\n') }

func (e *encoder) end(body string) []byte { return append(append(e.head(), body...), frameEnd...) }
