package httpapi

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/proto/units"
)

const byteOrderMark = "\ufeff"

// item is one valid JSON value.
type item struct {
	index, at int // its place among the body's values, and of its first byte
	raw       []byte
	members   []member
}

// eachItem visits a sequence of JSON values, such as NDJSON. With unwrap, a body that is one array stands for its
// elements. The item is reused. Errors get its line and index.
func eachItem(text []byte, most int, unwrap bool, visit func(*item) error) error {
	s := scanner{text: text}
	s.gap()
	array := unwrap && s.peek() == '[' && !s.beginsSequence() && s.take('[')
	var it item
	for s.space(); array && !s.take(']') || !array && s.gap(); it.index++ {
		if array && it.index > 0 && !s.take(',') {
			s.fail("a comma or ]")
			return s.problem(s.at)
		}
		s.space()
		it.at, s.members = s.at, s.members[:0]
		if !s.value(0) || !array && !s.separated() {
			return s.problem(it.at)
		}
		it.raw, it.members = text[it.at:s.at], s.members
		if it.index == most {
			return refuse(http.StatusRequestEntityTooLarge, "the limit is %d per request", most).of(text, it.index, it.at)
		}
		if err := visit(&it); err != nil {
			return problemOf(err).of(text, it.index, it.at)
		}
		s.space()
	}
	if s.gap() {
		s.fail("the end of the body")
		return s.problem(s.at)
	}
	if it.index == 0 {
		return invalid("", "the body is empty").on(1)
	}
	return nil
}

// gap skips what stands between values, and reports whether more follows. Files that were joined keep their byte order
// marks, and Windows ends them with Ctrl-Z. RFC 7464 puts a record separator before each value.
func (s *scanner) gap() bool {
	for s.space(); s.word(byteOrderMark) || s.take(0x1a) || s.take(0x1e); {
		s.space()
	}
	return s.at < len(s.text)
}

// beginsSequence reports whether the next value is valid, and not the last.
func (s *scanner) beginsSequence() bool {
	ahead := scanner{text: s.text, at: s.at}
	return ahead.value(0) && ahead.gap()
}

// separated requires a scalar to end its line, so that text such as 2024-01-02 or 1 000 is not read as several values.
func (s *scanner) separated() bool {
	if last := s.text[s.at-1]; last == '}' || last == ']' {
		return true
	}
	rest := bytes.TrimLeft(s.text[s.at:], " \t")
	return len(rest) == 0 || rest[0] < ' ' || s.fail("the end of the line")
}

// parseItem reads one value that is known to have valid syntax.
func parseItem(raw []byte) (*item, error) {
	s := scanner{text: raw}
	if !s.value(0) {
		return nil, invalid("", "expected %s", s.want)
	}
	if len(s.members) > membersMax {
		return nil, invalid("", "has more than %d entries", membersMax)
	}
	return &item{raw: raw, members: s.members}, nil
}

// fields holds the JSON of an object's fields. Its methods treat null as absent, and keep the first error.
type fields struct {
	names  []string
	values [10][]byte
	err    error
}

// fields refuses unknown and repeated fields, whose data would be lost.
func (it *item) fields(names []string) (f fields) {
	if f.names = names; it.raw[0] != '{' {
		f.err = invalid("", "must be a JSON object")
		return f
	}
	for _, m := range it.members {
		name := unquote(m.name)
		i := slices.IndexFunc(names, func(known string) bool { return known == string(name) })
		if i < 0 {
			f.err = invalid(string(name), "unknown field; the fields are %s", strings.Join(names, ", "))
			break
		} else if f.values[i] != nil {
			f.err = invalid(names[i], "is given more than once")
			break
		}
		f.values[i] = m.value
	}
	return f
}

func fieldsOf(raw []byte, names []string) fields {
	it, err := parseItem(raw)
	if err != nil {
		return fields{names: names, err: err}
	}
	return it.fields(names)
}

// note keeps an error of a field, or of something inside it.
func (f *fields) note(name string, err error) {
	if f.err == nil && err != nil {
		f.err = problemOf(err).in(name)
	}
}

func (f *fields) refuse(name, format string, args ...any) { f.note(name, invalid("", format, args...)) }

func (f *fields) raw(name string) []byte {
	for i, v := range f.values[:len(f.names)] {
		if v != nil && f.names[i] == name && v[0] != 'n' {
			return v
		}
	}
	return nil
}

func (f *fields) require(names ...string) {
	for _, name := range names {
		if f.raw(name) == nil {
			f.refuse(name, "is required")
		}
	}
}

func (f *fields) text(name string) []byte {
	raw := f.raw(name)
	if raw != nil && raw[0] != '"' {
		f.refuse(name, "must be a string")
	}
	return unquote(raw)
}

func (f *fields) number(name string, otherwise, least, most int64) int64 {
	raw := f.raw(name)
	if raw == nil {
		return otherwise
	}
	n, err := integer("", unquote(raw), least, most)
	f.note(name, err)
	return n
}

// binary reads base64 of either alphabet, with or without padding.
func (f *fields) binary(name string) []byte {
	text, alphabet := f.text(name), base64.RawStdEncoding
	if text == nil {
		return nil
	}
	if bytes.ContainsAny(text, "-_") {
		alphabet = base64.RawURLEncoding
	}
	b, err := alphabet.AppendDecode([]byte{}, bytes.TrimRight(text, "=\r\n"))
	if err != nil {
		f.refuse(name, "%v", err)
	}
	return b
}

// list returns the members of a field that begins with one of the given brackets.
func (f *fields) list(name, brackets, what string) []member {
	raw := f.raw(name)
	if raw == nil {
		return nil
	}
	it, err := parseItem(raw)
	if f.note(name, err); err != nil || strings.IndexByte(brackets, raw[0]) < 0 {
		f.refuse(name, "must be %s", what)
		return nil
	}
	return it.members
}

func (f *fields) timestamp(name string, otherwise int64) int64 {
	raw := f.raw(name)
	if raw == nil {
		return otherwise
	}
	ms, err := parseTime(string(unquote(raw)))
	f.note(name, err)
	return ms
}

// unquote returns the text of a valid JSON string, nil for null, and any other value as it is.
func unquote(raw []byte) []byte {
	switch {
	case raw == nil || raw[0] == 'n':
		return nil
	case raw[0] != '"':
		return raw
	case bytes.IndexByte(raw, '\\') < 0:
		return raw[1 : len(raw)-1]
	}
	var s string
	_ = json.Unmarshal(raw, &s) // the scanner has checked it
	return []byte(s)
}

// integer also accepts 1.0, which is how data frames export whole numbers.
func integer(field string, text []byte, least, most int64) (int64, error) {
	n, err := strconv.ParseInt(strings.TrimSuffix(string(text), ".0"), 10, 64)
	if err != nil || n < least || n > most {
		return least, invalid(field, "%.40q is not a whole number from %d to %d", text, least, most)
	}
	return n, nil
}

// parseTime returns Unix milliseconds.
func parseTime(text string) (int64, error) {
	const dateLength, year10000 = len(time.DateOnly), 253402300800000
	ms, err := strconv.ParseInt(strings.TrimSuffix(text, ".0"), 10, 64)
	if err != nil && len(text) > dateLength {
		t, ok := units.ParseZonedTime(text)
		if !ok { // a query turns + into a space
			t, ok = units.ParseZonedTime(text[:dateLength+1] + strings.ReplaceAll(text[dateLength+1:], " ", "+"))
		}
		if ok {
			ms, err = t.UnixMilli(), nil
		}
	}
	if err != nil || ms < 0 || ms >= year10000 {
		return 0, invalid("", "%.40q is neither Unix milliseconds nor a time with a zone, such as 2026-01-31T12:00:00Z",
			text)
	}
	return ms, nil
}
