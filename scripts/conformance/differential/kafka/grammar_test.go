package kafka

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

const (
	topicCharacters = "abcxyzABZ0189._-._-"
	// idCharacters are for the names that Kafka does not restrict, such as group IDs.
	idCharacters = topicCharacters + ` /\:@*?#%&+,;$|"'<>()[]{}` + "\téß日😀"
)

// text returns one to eight characters of an alphabet.
func (g *generator) text(alphabet string) string {
	runes := make([]rune, 1+g.IntN(8))
	for i := range runes {
		runes[i] = harness.Pick(g.Rand, []rune(alphabet)...)
	}
	return string(runes)
}

// bindNames gives generated names to the topics t and u, the group g, the instances i and j, and the transactional IDs
// x and y. Their first letters keep them distinct.
func (g *generator) bindNames() {
	var words []string
	for _, word := range strings.Fields("t u g i j x y") {
		alphabet := idCharacters
		if word == "t" || word == "u" {
			alphabet = topicCharacters
		}
		words = append(words, g.maybe(2, word+"="+word+g.text(alphabet)+g.maybe(10, strings.Repeat("n", 180))))
	}
	g.add("names", words...)
}

// regex returns an expression in RE2's syntax that is likely to match some of the names. Each alternative has the
// namespace, so that it matches nothing of another scenario.
func (g *generator) regex(names []string) string {
	alternatives := make([]string, 1+g.IntN(2))
	for i := range alternatives {
		alternatives[i] = g.maybe(4, "^", `\A`, `\b`) + namespaceMark + g.sequence([]rune(g.pick(names...)), 2) +
			g.maybe(4, "$", `\z`, `\b`, `\B`)
	}
	return g.maybe(4, "(?i)", "(?s)", "(?U)", "(?m)") + strings.Join(alternatives, "|") +
		g.maybe(5, `\Q`, `\Q`, "(", ")", ")(", "[", `\`, "**", "++", "{2,1}", "{1001}", "(?=a)", "(?<!a)", `\1`, `\Z`, "{")
}

// sequence returns a concatenation that resembles a text, with groups down to a depth.
func (g *generator) sequence(text []rune, depth int) (expr string) {
	for len(text) > 0 {
		n := 1 + g.IntN(len(text))
		switch choice := g.IntN(8); {
		case choice == 0:
			expr += g.pick(".*", ".+", ".*?", `\S+`, `[\w.-]*`, fmt.Sprintf(".{%d}", n))
		case choice == 1:
			expr += `\Q` + string(text[:n]) + `\E`
		case choice == 2 && depth > 0:
			g.values++
			expr += g.pick("(", "(?:", "(?i:", "(?-i:", fmt.Sprintf("(?P<n%d>", g.values), fmt.Sprintf("(?<n%d>", g.values)) +
				g.sequence(text[:n], depth-1) + g.maybe(2, "|", "|"+g.character('a')) + ")" + g.repetition()
		default:
			n = 1
			expr += g.character(text[0]) + g.repetition()
		}
		text = text[n:]
	}
	return expr
}

func (g *generator) repetition() string {
	return g.maybe(4, "?", "*", "+", "??", "+?", "{1}", "{0,2}", "{1,}", "{2}")
}

// character returns a literal or a class, which mostly matches r.
func (g *generator) character(r rune) string {
	if g.IntN(6) == 0 {
		return g.pick(`\w`, `\W`, `\d`, `\D`, `\pL`, `\PN`, `\p{Lu}`, `\p{Latin}`, `\p{^Greek}`, "[[:alnum:]]",
			"[[:^punct:]]", "[^a-c]", "[]a-z]", `[\d_-]`)
	}
	literal := regexp.QuoteMeta(string(r))
	return g.pick(literal, literal, literal, ".", fmt.Sprintf(`\x{%x}`, r), fmt.Sprintf(`[\x{%x}-\x{%x}]`, r, r+2),
		"(?i:"+strings.ToUpper(literal)+")")
}

// patterns subscribes to topics and lists transactions by regular expressions. Some of its topic names are invalid, or
// collide with others.
func (g *generator) patterns() (next func()) {
	var topics, ids []string
	for range 3 {
		topics = append(topics, "n"+g.text(topicCharacters))
		ids = append(ids, "n"+g.text(idCharacters))
		g.add("create", topics[len(topics)-1])
		g.add("init", fmt.Sprint("p", len(ids)), ids[len(ids)-1])
	}
	return func() {
		switch g.IntN(8) {
		case 0:
			similar := strings.NewReplacer(".", "_", "_", ".").Replace(g.pick(topics...))
			g.add(g.pick("create", "metadata"), g.pick(similar, "n"+g.text(idCharacters), fmt.Sprint("*", 248+g.IntN(3))))
		case 1, 2, 3:
			g.add("subscribe", fmt.Sprint("g", len(g.steps)), "a", g.maybe(4, topics...), "regex="+g.regex(topics))
		default:
			g.add("transactions", "regex="+g.regex(ids))
		}
	}
}
