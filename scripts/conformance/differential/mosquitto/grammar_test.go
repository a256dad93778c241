package mosquitto

import (
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// characters has the classes of the characters in a topic level. Some have a meaning in ACLs, settings or other
// protocols. The equals sign and the caret are left out, because they belong to the syntax of steps.
var characters = [][]rune{
	[]rune("abAB"), []rune("abAB"), []rune("019"), []rune(" $.*>%,:@\\\"'-_?&;|~()[]{}"),
	[]rune("\u00e9\u0301\u00a0\u00df\u6e29\ufeff\ufffd\u2028\ue000\U0001f321\U0010fffd"),
}

// roots are the beginnings of topic names: the namespace, an empty first level, and one with a dollar sign.
var roots = []string{"", "^/%n/", "$x/%n/"}

// grammar makes names by the rules of MQTT 5, sections 1.5.4, 4.7 and 4.8.2. See session.qualified for their form.
type grammar struct{ *rand.Rand }

// word returns a level that is not empty.
func (g grammar) word() string {
	var word []rune
	for range 1 + g.IntN(3) {
		word = append(word, harness.Pick(g.Rand, harness.Pick(g.Rand, characters...)...))
	}
	return string(word)
}

func (g grammar) level() string { return flagged(g.IntN(6) > 0, g.word()) }

// text returns a string in which separators and wildcards have no meaning, such as a client ID.
func (g grammar) text() string {
	return g.level() + harness.Pick(g.Rand, "", "", "/", "+", "#") + g.word()
}

func (g grammar) shareName() string {
	return harness.Pick(g.Rand, g.word(), g.word(), g.word(), "", "+")
}

func splitName(name string) (root string, levels []string) {
	name = strings.TrimPrefix(name, "^%n/")
	if before, after, ok := strings.Cut(name, "%n/"); ok {
		return before + "%n/", strings.Split(after, "/")
	}
	return "", strings.Split(name, "/")
}

func joinName(root string, levels []string) string {
	name := root + strings.Join(levels, "/")
	if root == "" && (name == "" || name[0] == '$') {
		return "^%n/" + name
	}
	return name
}

// relative returns a child or a sibling of a topic name, or the name in another case or below another root.
func (g grammar) relative(topic string) string {
	root, levels := splitName(topic)
	last := len(levels) - 1
	switch g.IntN(8) {
	case 0:
		levels[last] = g.level()
	case 1:
		levels[last] += g.word()
	case 2:
		levels[last] = strings.ToUpper(levels[last])
	case 3, 4:
		root = harness.Pick(g.Rand, roots...)
	default:
		levels = append(levels, g.level())
	}
	return joinName(root, levels)
}

// family returns different topic names that are related, so that filters match some of them.
func (g grammar) family(n int) []string {
	topics := []string{joinName("", []string{g.level()})}
	for len(topics) < n {
		next := g.relative(harness.Pick(g.Rand, topics...))
		if !slices.ContainsFunc(topics, func(topic string) bool { return matches(topic, next) }) {
			topics = append(topics, next)
		}
	}
	return topics
}

// filterNear returns a filter that matches a topic name, or nearly does.
func (g grammar) filterNear(topic string) string {
	if g.IntN(8) == 0 {
		topic = g.relative(topic)
	}
	root, levels := splitName(topic)
	if root != "" && g.IntN(4) == 0 {
		root = "^+/%n/"
	}
	for i := range levels {
		if g.IntN(3) == 0 {
			levels[i] = "+"
		}
	}
	if g.IntN(5) < 2 {
		levels = append(levels[:g.IntN(len(levels)+1)], "#")
	}
	return joinName(root, levels)
}

// invalidNear returns a string that is neither a topic name nor a filter. The libraries cannot send invalid UTF-8.
func (g grammar) invalidNear(topic string) string {
	root, levels := splitName(topic)
	forbidden := harness.Pick(g.Rand, "\x1f", "\x7f", "\u009f", "\ufdd0", "\uffff", "\U0001fffe")
	wildcard := harness.Pick(g.Rand, "+", "#")
	levels[g.IntN(len(levels))] = harness.Pick(g.Rand, "#/"+g.level(), g.word()+wildcard, wildcard+g.word(),
		g.level()+forbidden)
	return joinName(root, levels)
}

func matches(filter, topic string) bool {
	s := session{namespace: "namespace"}
	filter, topic = s.qualified(filter), s.qualified(topic)
	if topic[0] == '$' && filter[0] != '$' {
		return false
	}
	levels := strings.Split(topic, "/")
	wanted := strings.Split(filter, "/")
	for i, want := range wanted {
		if want == "#" {
			return true
		}
		if i == len(levels) || want != "+" && want != levels[i] {
			return false
		}
	}
	return len(levels) == len(wanted)
}
