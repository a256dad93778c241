// Package shell writes commands for operators to paste into a shell.
package shell

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Command returns a flotilla command as one line without control characters. It quotes each word that needs it.
func Command(words ...string) string {
	out := []string{"flotilla"}
	for _, w := range words {
		if strings.Contains(w, "\x00") { // a shell would cut the word there, and the command would name another resource
			return "# no command: a shell cannot pass an argument that contains a NUL byte"
		}
		out = append(out, quote(w))
	}
	return strings.Join(out, " ")
}

// safe are the characters that need no quotes.
const safe = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.,:/=@%+"

// quote writes a word with unprintable characters as $'...', which bash, zsh and POSIX.1-2024 define.
func quote(word string) string {
	if word != "" && strings.Trim(word, safe) == "" {
		return word
	}
	if utf8.ValidString(word) && !strings.ContainsFunc(word, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	out := []byte("$'")
	for _, c := range []byte(word) {
		if c == ' ' || strings.IndexByte(safe, c) >= 0 {
			out = append(out, c)
		} else {
			out = fmt.Appendf(out, `\%03o`, c)
		}
	}
	return string(out) + "'"
}
