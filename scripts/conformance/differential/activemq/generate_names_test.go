package activemq

import (
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// word derives a part of a destination's name. Within a word, the characters of wildcards have no meaning.
func (g *generator) word() string {
	word := harness.Pick(g.Rand, "a", "A", "7", "é")
	for range g.IntN(3) {
		word += harness.Pick(g.Rand, "b", "-", "_", "/", ":", " b", "%", "+", "@", "#", "*", ">", "~", "(", "日")
	}
	return word
}

// rename replaces the fixed words in the names of a scenario's destinations.
func (g *generator) rename() {
	names := strings.NewReplacer("$.q.", "$."+g.word()+".", "$.t.", "$."+g.word()+".", "$.v", "$."+g.word(),
		"Consumer.A.", "Consumer."+g.word()+".")
	for _, step := range g.steps {
		for i, word := range step.Words {
			step.Words[i] = names.Replace(word)
		}
	}
}

// path derives the words after the namespace. One in the middle may be empty.
func (g *generator) path(vocabulary []string) (words []string) {
	for range g.IntN(4) {
		words = append(words, harness.Pick(g.Rand, vocabulary...))
	}
	if len(words) == 3 && g.IntN(4) == 0 {
		words[1] = ""
	}
	return words
}

// patternFor derives a pattern that matches a path, or nearly does.
func (g *generator) patternFor(path []string) (words []string) {
	for _, word := range path {
		words = append(words, harness.Pick(g.Rand, word, word, "*"))
	}
	switch g.IntN(5) {
	case 0, 1:
		return append(words[:g.IntN(len(words)+1)], ">")
	case 2:
		return append(words, "*")
	}
	return words
}

// addressing sends to generated names, and consumes them with generated patterns. The consumers of queues take turns.
func (g *generator) addressing() {
	sender, subscriber := g.connectPair()
	root := harness.Pick(g.Rand, "topic://$", "topic://$", "queue://$")
	address := func(words []string) string { return strings.Join(append([]string{root}, words...), ".") }
	vocabulary := []string{g.word(), g.word()}
	paths := [][]string{g.path(vocabulary), g.path(vocabulary), g.path(vocabulary), g.path(vocabulary)}
	consume := func() (name string) {
		name = g.next("k")
		path := harness.Pick(g.Rand, paths...)
		from := address(g.patternFor(path))
		for range harness.Pick(g.Rand, 0, 0, 1, 2) { // the parts of a composite destination, which often overlap
			from += "," + address(harness.Pick(g.Rand, path, g.patternFor(path), g.patternFor(paths[0])))
		}
		g.add("consume", subscriber.name, name, from, when(root == "queue://$", "sorted=true"),
			g.sometimes(5, "query=consumer.dispatchAsync=false"))
		return name
	}
	for i := 0; i < 6 && root == "topic://$"; i++ {
		consume()
	}
	for _, path := range paths {
		g.add("send", sender.name, address(path), g.next("m"))
	}
	for i := 0; i < 3 && root == "queue://$"; i++ {
		name := consume()
		g.add("receive")
		g.add("cancel", name)
	}
	g.add("receive")
}
