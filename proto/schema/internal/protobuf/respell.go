package protobuf

import (
	"regexp"
	"strings"
)

var (
	// lexeme matches a string, a comment, a number, a dotted name, or a bracket with the equals sign before it.
	// A string or a comment need not be closed. Otherwise each unclosed one would cost a search to the end of the text.
	lexeme = regexp.MustCompile(
		`"(?:\\.|[^"\\])*"?|'(?:\\.|[^'\\])*'?|//.*|/\*(?s:.*?)(?:\*/|$)|\d[\w.+-]*|[A-Za-z_][\w.-]*|(?:=\s*)?\[|\]`)
	nameStart    = regexp.MustCompile(`^[A-Za-z_]`)
	leadingDigit = regexp.MustCompile(`\.(\d)`)
)

// respell rewrites the syntax that only Confluent's parser accepts, and returns the names that it has changed. A hyphen
// in a name becomes an underscore, and a part of a name that begins with a digit gets one. A list as the value of an
// option becomes a message, which the compiler then refuses like an undeclared option.
func respell(source string) (text string, changed []string) {
	var closings []string // for the open brackets
	text = lexeme.ReplaceAllStringFunc(source, func(token string) string {
		switch last := len(closings) - 1; {
		case token == "[":
			closings = append(closings, "]")
		case token[0] == '=':
			closings = append(closings, "]}")
			return "= {list: ["
		case token == "]" && last >= 0:
			token, closings = closings[last], closings[:last]
		case nameStart.MatchString(token):
			valid := leadingDigit.ReplaceAllString(strings.ReplaceAll(token, "-", "_"), "._$1")
			if valid != token {
				changed = append(changed, token)
			}
			return valid
		}
		return token
	})
	return text, changed
}
