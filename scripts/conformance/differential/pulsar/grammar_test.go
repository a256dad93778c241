package pulsar

import (
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"unicode"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// Steps have names and patterns in percent-encoding, so that these can hold any character.
func escaped(name string) string { return strings.ReplaceAll(url.QueryEscape(name), "+", "%20") }

func unescaped(word string) string {
	if name, err := url.PathUnescape(word); err == nil {
		return name
	}
	return word
}

// alphabets are ranges of code points. They include all of printable ASCII, and each length in UTF-8.
var alphabets = [][2]rune{{'a', 'z'}, {'a', 'z'}, {'A', 'Z'}, {'0', '9'}, {' ', '/'}, {' ', '/'}, {':', '@'},
	{'[', '`'}, {'{', '~'}, {'À', 'ž'}, {'一', '龥'}, {'😀', '🙏'}}

// text returns a sequence of characters and of fragments that have a meaning to one of the servers.
func (s *script) text(fragments ...string) string {
	var b strings.Builder
	for range 1 + s.random.IntN(5) {
		if len(fragments) > 0 && s.oneIn(3) {
			b.WriteString(s.pick(fragments...))
			continue
		}
		alphabet := harness.Pick(s.random, alphabets...)
		b.WriteRune(alphabet[0] + s.random.Int32N(alphabet[1]-alphabet[0]+1))
	}
	return b.String()
}

// name returns an escaped name that contains a mark, which keeps the names of a scenario apart.
func (s *script) name(mark string, fragments ...string) string {
	return escaped(s.sometimes(2, s.text(fragments...)) + mark + s.sometimes(2, s.text(fragments...)))
}

// topicName may have any character but a slash. The Go client cannot parse a name with "-partition-" inside.
func (s *script) topicName(mark string) string {
	name := s.name(mark, "_x", "_x2E", "__", "pulsar.", ".", "%41", "+", "-DLQ", "-value", "-partitions", "@")
	name += s.sometimes(8, escaped(strings.Repeat("名", 25))) // too long for a name in Kafka's protocol
	return strings.ReplaceAll(name, "%2F", "")
}

func (s *script) subscriptionName(mark string) string {
	return s.name(mark, "/", ":", "+", "%41", "__", "@acme@", " (2)", "..")
}

// properties returns the value of an option that pairs reads.
func (s *script) properties() string {
	var list []string
	for range 1 + s.random.IntN(3) {
		name := s.text("pulsar:", "flotilla-", "amqp:", "__")
		if s.oneIn(3) {
			name = s.pick("", "pulsar:", "flotilla-", "pulsar:property:") +
				s.pick("", "batch", "chunk", "due", "metadata", "priority", "writer", "content-type")
		}
		list = append(list, escaped(name)+":"+escaped(when(!s.oneIn(5), s.text())))
	}
	return strings.Join(list, ",")
}

// pattern returns an escaped regular expression that is derived from escaped names, and so often matches some.
func (s *script) pattern(names []string) string {
	text := s.sequence([]rune(unescaped(s.pick(names...))))
	if s.oneIn(2) {
		text = "(" + text + "|" + s.sequence([]rune(unescaped(s.pick(names...)))) + ")"
	}
	// Only the characters that would change a step are escaped, so that the pattern stays readable.
	return strings.NewReplacer("%", "%25", "=", "%3D").Replace(s.sometimes(8, "(?i)") + text + s.sometimes(6, "$"))
}

func (s *script) sequence(name []rune) string {
	switch {
	case len(name) == 0:
		return ""
	case s.oneIn(6):
		return s.pick(".*", ".+", ".*?", fmt.Sprintf(".{%d}", len(name)))
	case s.oneIn(10):
		return s.pick("(", "(?:") + s.sequence(name) + ")" + s.sometimes(2, "?")
	}
	return s.atom(name[0]) + s.sometimes(5, s.pick("?", "*", "+", "+?", "{1,2}")) + s.sequence(name[1:])
}

func (s *script) atom(r rune) string {
	switch {
	case !s.oneIn(3):
		return regexp.QuoteMeta(string(r))
	case unicode.IsDigit(r):
		return s.pick(`\d`, `[0-9]`, `\w`)
	case unicode.IsLetter(r):
		return s.pick(`\w`, `\p{L}`, `[a-zA-Z]`, `[^0-9]`, ".")
	}
	return s.pick(`\W`, `\S`, ".", fmt.Sprintf(`\x{%x}`, r))
}
