package rabbitmq

import (
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// The functions of this file generate names, keys, values and patterns. They leave out the characters that the syntax
// of a step reserves.

// joined joins from least to most results of part.
func (g *generator) joined(least, most int, separator string, part func() string) string {
	parts := make([]string, least+g.IntN(most-least+1))
	for i := range parts {
		parts[i] = part()
	}
	return strings.Join(parts, separator)
}

// name returns a name that begins with a prefix. Some names are longer than that of a topic may be.
func (g *generator) name(prefix string) string {
	characters := strings.Split("abZ09.._--:/ +%#*?&$|()~é中", "")
	name := prefix + g.joined(0, 5, "", func() string { return g.pick(characters...) })
	if g.oneIn(40) {
		name += strings.Repeat("/", 100)
	}
	return name
}

// word is mostly one of two, so that keys often match.
func (g *generator) word() string {
	if g.oneIn(5) {
		return g.joined(0, 2, "", func() string { return g.pick("a", "A", "*", "#", "/", "é") })
	}
	return g.pick("a", "b")
}

// routingKey and bindingKey can be empty, or have empty words.
func (g *generator) routingKey() string { return g.joined(1, 3, ".", g.word) }

func (g *generator) bindingKey() string {
	return g.joined(1, 4, ".", func() string { return g.pick(g.word(), g.word(), "*", "#", "#") })
}

// scalar returns a value for parseValue. Values of different types are often equal as numbers or as text.
func (g *generator) scalar() string {
	if g.oneIn(5) {
		return g.pick("true", "false", "null", "string:", "float64:1.5", "int8:-1", "string:"+g.word())
	}
	return g.pick("", "", "int8:", "uint8:", "int16:", "int64:", "float32:", "float64:", "time:", "string:", "bytes:") +
		g.pick("1", "1", "2")
}

// value is a scalar, an array or a table.
func (g *generator) value() string {
	switch g.IntN(8) {
	case 0:
		return "[" + g.joined(0, 2, ",", g.scalar) + "]"
	case 1:
		return "{k:" + g.scalar() + "}"
	}
	return g.scalar()
}

// pattern returns a regular expression that is made from parts of names. It has the syntax that PCRE and RE2 share, and
// sometimes a leading lookahead. Classes and counts of characters are used only for names in ASCII (policy-patterns).
func (g *generator) pattern(names []string) string {
	atom := g.atom
	if all := strings.Join(names, ""); utf8.RuneCountInString(all) < len(all) {
		atom = func(r rune) string { return regexp.QuoteMeta(string(r)) }
	}
	branch := func() string {
		name := []rune(g.pick(names...))
		var text strings.Builder
		for _, r := range name[:1+g.IntN(min(len(name), 8))] {
			text.WriteString(atom(r))
		}
		return text.String() + g.pick("", "", ".*", "$", ".+$")
	}
	alternatives := g.joined(1, 2, "|", branch)
	return g.pick(alternatives, "^("+alternatives+")", "(?i)^(?:"+alternatives+")", "^(?!"+alternatives+").*")
}

func (g *generator) atom(r rune) string {
	literal := regexp.QuoteMeta(string(r))
	if !g.oneIn(3) {
		return literal
	}
	return g.pick(literal, ".", `\w`, `\D`, "[a-z]", "[^.]", "[[:alnum:]]") +
		g.pick("", "", "?", "+", "*?", fmt.Sprintf("{1,%d}", 1+g.IntN(2)))
}
