package topology

import (
	"slices"
	"strings"
)

// trie is the matcher of a topic exchange. Each edge is a word of a binding key, "*" or "#".
type trie struct {
	bindings bindingList
	children map[string]*trie
}

// appendWords splits a key at its dots. The empty key has no words.
func appendWords(words []string, key string) []string {
	if key == "" {
		return words
	}
	return slices.AppendSeq(words, strings.SplitSeq(key, "."))
}

func (n *trie) add(b *binding) {
	for _, word := range appendWords(nil, b.Key) {
		if n.children == nil {
			n.children = map[string]*trie{}
		}
		if n.children[word] == nil {
			n.children[word] = &trie{}
		}
		n = n.children[word]
	}
	n.bindings.add(b)
}

func (n *trie) remove(b *binding) { n.prune(b, appendWords(nil, b.Key)) }

func (n *trie) prune(b *binding, words []string) (empty bool) {
	if len(words) == 0 {
		n.bindings.remove(b)
	} else if n.children[words[0]].prune(b, words[1:]) {
		delete(n.children, words[0])
	}
	return len(n.bindings) == 0 && len(n.children) == 0
}

func (n *trie) match(w *walk) {
	for _, key := range w.keys {
		w.words = appendWords(w.words[:0], key)
		n.visit(w, w.words)
		clear(w.suffixes)
	}
}

// visit matches the remaining words. It runs at most once for each node and suffix of the key.
func (n *trie) visit(w *walk, words []string) {
	if hash := n.children["#"]; hash != nil {
		tried := w.suffixes[hash]
		w.suffixes[hash] = max(tried, len(words)+1)
		for length := tried; length <= len(words); length++ {
			hash.visit(w, words[len(words)-length:])
		}
	}
	if len(words) == 0 {
		n.bindings.match(w)
		return
	}
	if next := n.children[words[0]]; next != nil && words[0] != "*" && words[0] != "#" {
		next.visit(w, words[1:])
	}
	if star := n.children["*"]; star != nil {
		star.visit(w, words[1:])
	}
}
