// Package filter selects records by their headers, in the filter language of Google Pub/Sub
// (https://cloud.google.com/pubsub/docs/subscription-message-filter). Where that says attribute, it is a header here:
//
//	attributes:source                     there is a header source
//	attributes.source = "web"             ... with this value
//	attributes.source != "web"            ... not with this value, or there is none
//	hasPrefix(attributes.source, "we")    ... with a value that begins so
//	NOT attributes:source                 also written -attributes:source
//	attributes:a AND (attributes:b OR attributes:c)
//
// Names stand in quotes if they have anything but letters, digits, _, - and /: attributes."iana.org/language". AND and
// OR do not go together without parentheses.
package filter

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/proto/record"
)

// TextMax is the longest filter, in bytes. Google's are 256 at the most.
const TextMax = 1024

// Filter says which records match. The zero value is for all of them.
type Filter struct {
	root *node
	text string
}

// Text returns the filter as it was written, or "" if it is for all records.
func (f Filter) Text() string { return f.text }

// Match says whether a record matches. Of several headers with the same name, the last one counts.
func (f Filter) Match(r *record.Record) bool { return f.root == nil || f.root.match(r) }

// All says that all records match, whatever they are.
func (f Filter) All() bool { return f.root == nil }

// Parse reads a filter; an empty one is for all records. The error says what is wrong, and where.
func Parse(text string) (Filter, error) {
	if len(text) > TextMax {
		return Filter{}, fmt.Errorf("a filter has at most %d bytes, not %d", TextMax, len(text))
	}
	if strings.TrimSpace(text) == "" {
		return Filter{}, nil
	}
	p := &parser{text: text}
	p.next()
	m := p.expression()
	if p.err == nil && p.token != "" {
		p.fail("AND, OR or the end")
	}
	if p.err != nil {
		return Filter{}, p.err
	}
	return Filter{m, text}, nil
}

// parser goes through a text token by token. After an error all tokens are empty.
type parser struct {
	text   string
	at     int    // where the token begins
	end    int    // where it ends
	token  string // as written; empty at the end
	quoted string // the value of a token in quotes
	err    error
}

func (p *parser) fail(expected string) {
	if p.err == nil {
		found := strconv.Quote(p.token)
		if p.token == "" {
			found = "the end"
		}
		p.err = fmt.Errorf("filter, byte %d: there is %s, and %s was expected", p.at+1, found, expected)
	}
	p.token = ""
}

func nameRune(r rune) bool { return r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r) }

// next goes on to the next token: a name, a text in quotes, != or a single character.
func (p *parser) next() {
	if p.err != nil {
		return
	}
	rest := strings.TrimLeft(p.text[p.end:], " \t\r\n")
	p.at = len(p.text) - len(rest)
	n := 0
	for i, r := range rest {
		if !nameRune(r) && (i == 0 || r != '-' && r != '/') {
			break
		}
		n = i + utf8.RuneLen(r)
	}
	switch {
	case n > 0 || rest == "":
	case rest[0] == '"' || rest[0] == '\'':
		if n = quotedLen(rest); n == 0 {
			p.token = rest
			p.fail("a closing quote")
			return
		}
		p.unquote(rest[:n])
	case strings.HasPrefix(rest, "!="):
		n = 2
	default:
		_, n = utf8.DecodeRuneInString(rest)
	}
	if p.err == nil {
		p.token, p.end = rest[:n], p.at+n
	}
}

// quotedLen is the length of the text in quotes at the beginning of s; 0: it does not end.
func quotedLen(s string) int {
	for i := 1; i < len(s); i++ {
		switch s[i] {
		case '\\':
			i++
		case s[0]:
			return i + 1
		}
	}
	return 0
}

func (p *parser) unquote(token string) {
	var out []byte
	rest, quote := token[1:len(token)-1], token[0]
	for rest != "" {
		r, multibyte, tail, err := strconv.UnquoteChar(rest, quote)
		if err != nil {
			p.token = token
			p.fail("a quoted string with Go escapes")
			return
		}
		if rest = tail; r < utf8.RuneSelf || !multibyte {
			out = append(out, byte(r))
		} else {
			out = utf8.AppendRune(out, r)
		}
	}
	p.quoted = string(out)
}

// take goes on if the token is this one.
func (p *parser) take(token string) bool {
	if p.err != nil || p.token != token {
		return false
	}
	p.next()
	return true
}

func (p *parser) expect(token string) {
	if !p.take(token) {
		p.fail(token)
	}
}

func (p *parser) expression() *node {
	m := p.term()
	for joined := ""; p.token == "AND" || p.token == "OR"; {
		if joined != "" && joined != p.token {
			p.fail(joined + ", or parentheses around one of the two,")
			return nil
		}
		joined = p.token
		p.next()
		m = &node{term: term{op: opOr}, left: m, right: p.term()}
		if joined == "AND" {
			m.op = opAnd
		}
	}
	return m
}

func (p *parser) term() *node {
	switch {
	case p.take("NOT"), p.take("-"):
		return p.term().negate()
	case p.take("("):
		m := p.expression()
		p.expect(")")
		return m
	case p.take("hasPrefix"):
		p.expect("(")
		p.expect("attributes")
		p.expect(".")
		name := p.name()
		p.expect(",")
		prefix := p.value()
		p.expect(")")
		return &node{term: term{op: opPrefix, name: name, value: prefix}}
	}
	if !p.take("attributes") {
		p.fail("attributes, hasPrefix, NOT or a parenthesis")
		return nil
	}
	if p.take(":") {
		return &node{term: term{op: opPrefix, name: p.name()}}
	}
	if !p.take(".") {
		p.fail(": or . and the name of a header")
		return nil
	}
	name, equal := p.name(), p.token == "="
	if !p.take("=") && !p.take("!=") {
		p.fail("= or !=")
		return nil
	}
	return &node{term: term{op: opEqual, name: name, value: p.value(), negated: !equal}}
}

func (p *parser) isQuoted() bool { return p.token != "" && (p.token[0] == '"' || p.token[0] == '\'') }

// name reads the name of a header: one word, or in quotes.
func (p *parser) name() string {
	name := p.token
	if p.isQuoted() {
		name = p.quoted
	} else if r, _ := utf8.DecodeRuneInString(name); name == "" || !nameRune(r) {
		p.fail("the name of a header, in quotes if it is not one word")
		return ""
	}
	p.next()
	return name
}

func (p *parser) value() string {
	value := p.quoted
	if !p.isQuoted() {
		p.fail("a quoted string")
		return ""
	}
	p.next()
	return value
}
