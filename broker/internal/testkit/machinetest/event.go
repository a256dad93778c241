package machinetest

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Event is one line of a trace: a verb, arguments, and then flags and NAME=VALUE options in any order. Its methods
// consume words. A word that is left over fails the test, so a trace cannot claim something that was never played.
type Event struct {
	Verb string

	t     *testing.T
	line  string
	words []string
}

func newEvent(t *testing.T, line string) *Event {
	words := strings.Fields(line)
	return &Event{Verb: words[0], t: t, line: line, words: words[1:]}
}

// Fail ends the test because of a mistake in the line.
func (e *Event) Fail(reason string) { e.t.Fatalf("%q: %s", e.line, reason) }

func (e *Event) checkUsed() {
	if e.More() {
		e.Fail("unused word " + e.words[0])
	}
}

// More reports whether a word is left.
func (e *Event) More() bool { return len(e.words) > 0 }

// Next returns the next argument.
func (e *Event) Next() string {
	if !e.More() {
		e.Fail("an argument is missing")
	}
	word := e.words[0]
	e.words = e.words[1:]
	return word
}

// Flag reports whether the line has a word.
func (e *Event) Flag(word string) bool {
	before := len(e.words)
	e.words = slices.DeleteFunc(e.words, func(w string) bool { return w == word })
	return len(e.words) < before
}

// Option returns the value of an option, or an empty string.
func (e *Event) Option(name string) string {
	for i, word := range e.words {
		if value, ok := strings.CutPrefix(word, name+"="); ok {
			e.words = slices.Delete(e.words, i, i+1)
			return value
		}
	}
	return ""
}

// Number parses a word of the line. An empty word is 0.
func (e *Event) Number(word string) int64 {
	if word == "" {
		return 0
	}
	n, err := strconv.ParseInt(word, 10, 64)
	if err != nil {
		e.Fail(err.Error())
	}
	return n
}

// Pair parses two numbers around a separator. An empty word is two zeros.
func (e *Event) Pair(word, separator string) (first, second int64) {
	left, right, _ := strings.Cut(word, separator)
	return e.Number(left), e.Number(right)
}

// Choose returns the value that a table has for a word of the line.
func Choose[T any](e *Event, table map[string]T, word string) T {
	value, ok := table[word]
	if !ok {
		e.Fail("unknown word " + word)
	}
	return value
}
