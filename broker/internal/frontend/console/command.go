package console

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// nameAt is the position of the resource's name in a command, by the command's first word.
var nameAt = map[string]int{"consume": 1, "group": 2, "queue": 2, "topic": 2,
	"mirror": 2, "table": 2, "txn": 2, "user": 2}

// command returns a flotilla command to paste into a shell. Clients choose the names in it, so each word is quoted, and
// the result is one line without control characters.
func command(words ...string) string {
	if i, ok := nameAt[words[0]]; ok && i < len(words) && strings.HasPrefix(words[i], "-") {
		words = slices.Concat(words[:i], words[i+1:], []string{"--", words[i]}) // or the name would be read as a flag
	}
	return quotedCommand(words)
}

// topicCommand is command for a subcommand of topic with any number of names.
func topicCommand(subcommand string, names []string, flags ...string) string {
	words := []string{"topic", subcommand}
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "-") }) {
		return quotedCommand(slices.Concat(words, flags, []string{"--"}, names))
	}
	return quotedCommand(slices.Concat(words, names, flags))
}

func quotedCommand(words []string) string {
	out := []string{"flotilla"}
	for _, w := range words {
		if strings.Contains(w, "\x00") { // a shell would cut the word there, and the command would name another resource
			return "# no command: a shell cannot pass an argument that contains a NUL byte"
		}
		out = append(out, shellQuote(w))
	}
	return strings.Join(out, " ")
}

// shellSafe are the characters that need no quotes.
const shellSafe = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.,:/=@%+"

// shellQuote writes a word with unprintable characters as $'...', which bash, zsh and POSIX.1-2024 define.
func shellQuote(word string) string {
	if word != "" && strings.Trim(word, shellSafe) == "" {
		return word
	}
	if utf8.ValidString(word) && !strings.ContainsFunc(word, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	out := []byte("$'")
	for _, c := range []byte(word) {
		if c == ' ' || strings.IndexByte(shellSafe, c) >= 0 {
			out = append(out, c)
		} else {
			out = fmt.Appendf(out, `\%03o`, c)
		}
	}
	return string(out) + "'"
}
