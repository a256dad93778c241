package selector

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

const lineEnds = "\r\n"

type class uint8

const (
	end    class = iota
	symbol       // an operator, or a keyword in capitals
	identifier
	stringLiteral
	numberLiteral
)

type token struct {
	class class
	text  string
}

var (
	keywords      = []string{"AND", "BETWEEN", "ESCAPE", "FALSE", "IN", "IS", "LIKE", "NOT", "NULL", "OR", "TRUE"}
	symbolPattern = regexp.MustCompile(`^(<>|<=|>=|[-+*/%=<>(),])`)
	numberPattern = regexp.MustCompile(`^(?i)(0x[0-9a-f]+l?|(\d+\.?\d*|\.\d+)(e[-+]?\d+)?[lfd]?)`)
	wordPattern   = regexp.MustCompile(`^[\pL\p{Sc}_][\pL\pM\pN\p{Sc}_]*`)
)

// lexer yields only the end after its first error.
type lexer struct {
	text        string
	start, next int // the bounds of token
	token       token
	err         error
	lastLine    int  // where the last line begins
	extended    bool // see Selector.Extended
}

func (l *lexer) fail(format string, args ...any) {
	if l.err == nil {
		l.err = fmt.Errorf("invalid selector at character %d: %s", utf8.RuneCountInString(l.text[:l.start])+1,
			fmt.Sprintf(format, args...))
	}
	l.token, l.next = token{}, len(l.text)
}

// skipBlanks returns the text after white space and comments. Without a line end, "--" is two signs.
func (l *lexer) skipBlanks(rest string) string {
	for {
		rest = strings.TrimLeftFunc(rest, unicode.IsSpace)
		switch {
		case strings.HasPrefix(rest, "--") && len(l.text)-len(rest) < l.lastLine:
			rest = rest[strings.IndexAny(rest, lineEnds):]
		case strings.HasPrefix(rest, "/*") && strings.Contains(rest[2:], "*/"):
			_, rest, _ = strings.Cut(rest[2:], "*/")
		default:
			return rest
		}
		l.extended = true
	}
}

func (l *lexer) advance() {
	rest := l.skipBlanks(l.text[l.next:])
	l.start = len(l.text) - len(rest)
	switch {
	case rest == "":
		l.token = token{}
	case rest[0] == '\'':
		l.quoted(stringLiteral)
	case rest[0] == '"':
		l.quoted(identifier)
	case l.match(symbolPattern, symbol), l.match(numberPattern, numberLiteral):
	case l.match(wordPattern, identifier):
		if upper := strings.ToUpper(l.token.text); slices.Contains(keywords, upper) {
			l.token = token{symbol, upper}
		}
	default:
		l.fail("unexpected %.1q", rest)
	}
}

func (l *lexer) match(pattern *regexp.Regexp, c class) bool {
	found := matchPrefix(pattern, l.text[l.start:])
	l.token, l.next = token{c, found}, l.start+len(found)
	return found != ""
}

// matchPrefix tries the beginning of a text first, because package regexp clears memory in proportion to its input.
// No pattern needs more than utf8.UTFMax bytes behind a token to tell that it has ended.
func matchPrefix(pattern *regexp.Regexp, text string) string {
	const window = 64
	found := pattern.FindString(text[:min(len(text), window)])
	if len(found) <= window-utf8.UTFMax {
		return found
	}
	return pattern.FindString(text)
}

// quoted reads text in which a doubled quote stands for one.
func (l *lexer) quoted(c class) {
	quote := l.text[l.start : l.start+1]
	for l.next = l.start; strings.HasPrefix(l.text[l.next:], quote); {
		length := strings.Index(l.text[l.next+1:], quote)
		if length < 0 {
			l.fail("the quote is not closed")
			return
		}
		l.next += length + 2
	}
	l.token = token{c, strings.ReplaceAll(l.text[l.start+1:l.next-1], quote+quote, quote)}
}

// accept consumes and returns the current token if it is one of the symbols.
func (l *lexer) accept(symbols ...string) string {
	if t := l.token; t.class == symbol && slices.Contains(symbols, t.text) {
		l.advance()
		return t.text
	}
	return ""
}

func (l *lexer) expect(s string) {
	if l.accept(s) == "" {
		l.expected(s)
	}
}

func (l *lexer) expected(what string) {
	if l.token.class == end {
		l.fail("expected %s, found the end", what)
	} else {
		l.fail("expected %s, found %.40q", what, l.token.text)
	}
}
