package activemq

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// selectorGrammar derives selectors, and the properties that they refer to: n is an integer, d a fraction, s and u are
// strings, f is a Boolean, and x has any type. Each may be missing.
//
// It puts parentheses after NOT (selector-precedence), and computes only with small positive numbers
// (selector-numbers).
type selectorGrammar struct {
	*rand.Rand
	// typed says that no STOMP client has turned the numbers into strings (selector-arithmetic).
	typed bool
	// converts says that the selector is a STOMP client's. It then compares only with literals (selector-conversion).
	converts bool
}

func (g selectorGrammar) pick(words ...string) string { return harness.Pick(g.Rand, words...) }

// derive replaces each <symbol> in one of the alternatives.
func (g selectorGrammar) derive(depth int, alternatives ...string) string {
	words := strings.Split(g.pick(alternatives...), " ")
	for i, word := range words {
		if len(word) > 2 && word[0] == '<' {
			words[i] = g.expand(word, depth-1)
		} else if word == strings.ToUpper(word) && !strings.Contains(word, "'") && g.IntN(8) == 0 {
			words[i] = strings.ToLower(word)
		}
	}
	return strings.Join(words, " ")
}

// productions are the rules that do not depend on the depth or on the clients.
var productions = map[string][]string{
	"<literal-test>": {
		"<counted> <comparison> <integer>", "<integer> <comparison> n", "d <comparison> <fraction>",
		"<counted> <between> <integer> AND <integer>", "<named> <equality> <string>", "<string> <equality> <named>",
		"<named> <in> ( <string> , <string> )", "<named> <like> <pattern>", "<named> <like> <pattern> ESCAPE '!'",
		"<named> IS NULL", "<counted> IS NOT NULL", "f <equality> <boolean>", "<header-test>",
	},
	"<header-test>": {
		"JMSDeliveryMode <equality> 'PERSISTENT'", "JMSReplyTo IS NULL", "JMSDestination <like> '%.1'",
		"JMSExpiration > 0", "JMSTimestamp > 0", "JMSMessageID <like> 'ID:%'",
	},
	"<property-test>": {
		"f", "x", "<named> <comparison> <named>", "n <comparison> d", "x <comparison> <fraction>",
		"s + <string> <equality> <string>", "s + n <like> <pattern>", "n > <integer> <equality> f",
	},
	"<counted>":    {"n", "n", "x", "s", "JMSPriority"},
	"<named>":      {"s", "s", "u", "x", "JMSType", "JMSCorrelationID", "JMSXGroupID"},
	"<comparison>": {"=", "<>", "<", "<=", ">", ">="},
	"<equality>":   {"=", "<>"},
	"<between>":    {"BETWEEN", "NOT BETWEEN"},
	"<in>":         {"IN", "NOT IN"},
	"<like>":       {"LIKE", "NOT LIKE"},
	"<boolean>":    {"TRUE", "FALSE"},
	"<integer>":    {"1", "2", "3", "4", "2L", "0x3", "010"},
	"<fraction>":   {"1.5", ".5", "2.", "25E-1"},
	"<number>":     {"n", "n", "d", "<integer>", "<fraction>"},
	"<comment>":    {"/* c */", "-- c\n"},
}

func (g selectorGrammar) expand(symbol string, depth int) string {
	switch {
	case symbol == "<string>":
		return quoted(g.text())
	case symbol == "<pattern>":
		return quoted(g.pick("", "%", "_", "!") + g.text() + g.pick("", "%", "%", "_"))
	case symbol == "<condition>" && depth > 0:
		return g.derive(depth, "<test>", "<test>", "NOT ( <condition> )", "<condition> AND <condition>",
			"<condition> OR <condition>", "( <condition> OR <test> )", "<condition> <comment>")
	case symbol == "<condition>", symbol == "<test>":
		return g.test()
	case symbol == "<sum>" && depth > 0:
		return g.derive(depth, "<sum> + <sum>", "<sum> - <number>", "<number> * <number>", "<number> / <number>",
			"<number> % <integer>", "- <number>", "( <sum> ) * <integer>")
	case symbol == "<sum>":
		return g.expand("<number>", 0)
	}
	return g.derive(depth, productions[symbol]...)
}

func (g selectorGrammar) test() string {
	alternatives := []string{"<literal-test>", "<literal-test>", "<literal-test>"}
	if !g.converts {
		alternatives = append(alternatives, "<property-test>")
	}
	if g.typed {
		alternatives = append(alternatives, "<sum> <comparison> <number>")
	}
	return g.derive(3, alternatives...)
}

func (g selectorGrammar) text() string {
	return g.pick("a", "a", "a", "c", "g") + g.pick("", "", "", "", "a", "A", "_", "%", "!", "'", ".", "é")
}

func quoted(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

// option gives STOMP's selectors a text of their own (selector-cache).
func (g selectorGrammar) option() string {
	text := g.expand("<condition>", 2)
	if g.converts {
		text = "(" + text + ")"
	}
	return "selector=" + text
}

// properties returns the options of a send. Each property is missing in one of n messages.
func (g selectorGrammar) properties(n int) (words []string) {
	integer := func() string { return fmt.Sprint(g.pick("int:", "long:"), 1+g.IntN(3)) }
	for _, word := range []string{
		"p.n=" + integer(), "p.d=double:" + g.pick("0.5", "1.5", "2.5"), "p.s=" + g.text(), "p.u=" + g.text(),
		"p.f=bool:" + g.pick("true", "false"), "p.x=" + g.pick(integer(), g.text(), "2", "byte:2", "short:3"),
	} {
		words = append(words, when(g.IntN(n) > 0, word))
	}
	return words
}

// filtering has many selectors decide on the same messages.
func (g *generator) filtering() {
	sender, subscriber := g.connectPair()
	for range 12 {
		g.add("consume", subscriber.name, g.next("k"), topic1, g.grammar(subscriber).option(), "brief=true")
	}
	for range 6 {
		g.add("send", append([]string{sender.name, topic1, g.next("m"), g.sometimes(3, "type=a"),
			g.sometimes(3, "correlation=c"), g.sometimes(3, "group=g")}, g.grammar(sender).properties(4)...)...)
	}
	g.add("receive")
}
