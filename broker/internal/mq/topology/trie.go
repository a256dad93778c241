package topology

import (
	"slices"
	"strings"
)

// trie is the matcher of a topic exchange. Each node below the root is a word of a binding key, "*" or "#".
//
// The registry charges 64 bytes for each word, which is the size of a node. So only a node that branches has a map.
type trie struct {
	word     string
	bindings bindingList
	only     *trie            // the child, if there is exactly one
	children map[string]*trie // otherwise
}

// appendWords splits a key at its dots. The empty key has no words.
func appendWords(words []string, key string) []string {
	if key == "" {
		return words
	}
	return slices.AppendSeq(words, strings.SplitSeq(key, "."))
}

// pathOf returns the words of a binding key. Several "#" in a row match what one does.
func pathOf(b *binding) []string {
	return slices.CompactFunc(appendWords(nil, b.Key), func(x, y string) bool { return x == "#" && y == "#" })
}

func (n *trie) child(word string) *trie {
	if n.only != nil && n.only.word == word {
		return n.only
	}
	return n.children[word]
}

func (n *trie) addChild(child *trie) {
	switch {
	case n.children != nil:
		n.children[child.word] = child
	case n.only != nil:
		n.children = map[string]*trie{n.only.word: n.only, child.word: child}
		n.only = nil
	default:
		n.only = child
	}
}

func (n *trie) removeChild(word string) {
	n.only = nil
	delete(n.children, word)
	if len(n.children) == 1 {
		for _, last := range n.children {
			n.only = last
		}
		n.children = nil
	}
}

func (n *trie) empty() bool { return len(n.bindings) == 0 && n.only == nil && n.children == nil }

func (n *trie) add(b *binding) {
	for _, word := range pathOf(b) {
		if n.child(word) == nil {
			n.addChild(&trie{word: strings.Clone(word)}) // the node may outlive this binding
		}
		n = n.child(word)
	}
	n.bindings.add(b)
}

func (n *trie) remove(b *binding) { n.prune(b, pathOf(b)) }

func (n *trie) prune(b *binding, words []string) {
	if len(words) == 0 {
		n.bindings.remove(b)
		return
	}
	next := n.child(words[0])
	next.prune(b, words[1:])
	if next.empty() {
		n.removeChild(words[0])
	}
}

func (n *trie) match(w *walk) {
	for _, key := range w.keys {
		w.words = appendWords(w.words[:0], key)
		w.advance(len(w.words))
		n.visit(w, w.words)
		if len(w.suffixes) > maxReused {
			w.suffixes = map[*trie]int{}
		}
		clear(w.suffixes)
	}
}

// visit matches the remaining words. It runs at most once for each node and suffix of the key.
func (n *trie) visit(w *walk, words []string) {
	w.advance(1)
	if w.exhausted() {
		return
	}
	if hash := n.child("#"); hash != nil {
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
	if next := n.child(words[0]); next != nil && words[0] != "*" && words[0] != "#" {
		next.visit(w, words[1:])
	}
	if star := n.child("*"); star != nil {
		star.visit(w, words[1:])
	}
}
