// Package selector evaluates JMS message selectors, a subset of SQL-92 conditions.
//
// As in ActiveMQ, division is not truncated, % is the remainder, + joins strings, values of different types are
// unequal, and a selector may have SQL's comments. An identifier may stand in double quotes.
package selector

import (
	"fmt"
	"math"
	"strings"
	"unicode/utf8"
)

// Limits of a selector.
const (
	MaxBytes        = 8 << 10 // also of a string that + yields
	MaxDepth        = 64      // of parentheses and prefix operators
	MaxPatternBytes = 1 << 10 // of all LIKE patterns together
)

// ConvertStrings may precede a selector. A string then counts as the number or Boolean that it spells wherever one is
// expected. STOMP needs this, since all its headers are strings.
const ConvertStrings = "convert_string_expressions:"

// Lookup returns the value of an identifier: nil, a bool, a number or a string. Other types equal nothing.
type Lookup = func(identifier string) any

// Selector is a parsed selector. It is safe for concurrent use. A nil Selector matches every message.
type Selector struct {
	text     string
	code     string // see program
	convert  bool
	extended bool
}

// Parse compiles a selector. Blank text gives nil.
func Parse(text string) (*Selector, error) {
	body, convert := strings.CutPrefix(text, ConvertStrings)
	switch {
	case len(body) > MaxBytes:
		return nil, fmt.Errorf("invalid selector: it has %d bytes, and the limit is %d", len(body), MaxBytes)
	case !utf8.ValidString(body):
		return nil, fmt.Errorf("invalid selector: it is not UTF-8")
	case strings.TrimSpace(body) == "":
		return nil, nil
	}
	p := parser{lexer: lexer{text: body, lastLine: strings.LastIndexAny(body, lineEnds) + 1}}
	p.advance()
	p.require(boolean, p.disjunction())
	if p.token.class != end {
		p.expected("an operator")
	}
	if p.err != nil {
		return nil, p.err
	}
	return &Selector{text, string(p.code), convert, p.extended}, nil
}

// Trim removes the white space around a selector, but keeps the line end that may close a comment.
func Trim(text string) string {
	trimmed := strings.TrimSpace(text)
	_, tail, _ := strings.Cut(text, trimmed)
	lastLine := trimmed[strings.LastIndexAny(trimmed, lineEnds)+1:]
	if strings.Contains(lastLine, "--") && strings.ContainsAny(tail, lineEnds) {
		return trimmed + "\n"
	}
	return trimmed
}

// And returns the text of a selector that also requires a condition. text must be valid, and may be blank.
func And(text, condition string) string {
	body := strings.TrimPrefix(text, ConvertStrings)
	if strings.TrimSpace(body) == "" {
		return condition
	}
	return strings.TrimSuffix(text, body) + "(" + body + ") AND (" + condition + ")"
}

// Extended reports whether the selector has syntax that ActiveMQ adds to JMS: a comment, a sum of strings, a
// condition that is compared without parentheses, or a pattern that ends with its escape character.
func (s *Selector) Extended() bool { return s != nil && s.extended }

// Matches reports whether the selector is true. Unknown, which results from a missing property, does not match.
func (s *Selector) Matches(lookup Lookup) bool {
	matches, _ := s.MatchesWithin(lookup, math.MaxInt/bytesPerStep)
	return matches
}

// MatchesWithin is Matches with a limit on its work. If it returns more steps than the limit, it has given up.
func (s *Selector) MatchesWithin(lookup Lookup, limit int) (matches bool, steps int) {
	if s == nil {
		return true, 0
	}
	m := machine{convert: s.convert, fuel: limit * bytesPerStep}
	result := m.run(s.code, lookup)
	if m.fuel < 0 {
		return false, limit + 1
	}
	return result == yes, limit - m.fuel/bytesPerStep
}

// String returns the text that was parsed.
func (s *Selector) String() string {
	if s == nil {
		return ""
	}
	return s.text
}

// Uses reports whether the selector contains an identifier.
func (s *Selector) Uses(identifier string) bool {
	if s == nil {
		return false
	}
	for code := s.code; code != ""; {
		op, operand := opcode(code[0]), ""
		code = code[1:]
		if op >= opIdentifier {
			operand, code = cutOperand(code)
		}
		if op == opIdentifier && operand == identifier {
			return true
		}
	}
	return false
}
