package filter

import "strings"

// Tree finds the values whose filters match a topic name. The zero value is empty. It has no lock.
//
// It is a radix tree of levels: every node but the root has values or several children. So a filter adds at most two
// nodes, however many levels it has.
type Tree[V comparable] struct {
	levels   string              // one or more, which lead from the parent to this node
	children map[string]*Tree[V] // by the first of their levels
	values   map[V]struct{}
}

func firstLevel(levels string) string {
	level, _, _ := strings.Cut(levels, "/")
	return level
}

// commonLevels returns the length of the whole levels with which both a and b begin. Their first levels are equal.
func commonLevels(a, b string) int {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	levelEnds := func(s string) bool { return n == len(s) || s[n] == '/' }
	if levelEnds(a) && levelEnds(b) {
		return n
	}
	return strings.LastIndexByte(a[:n], '/')
}

// attach copies the levels, so that a node does not keep a long filter in memory after its removal.
func (t *Tree[V]) attach(levels string, child *Tree[V]) {
	if t.children == nil {
		t.children = map[string]*Tree[V]{}
	}
	child.levels = strings.Clone(levels)
	t.children[firstLevel(child.levels)] = child
}

// Add files v under a valid filter, unless it is there already.
func (t *Tree[V]) Add(filter string, v V) {
	child := t.children[firstLevel(filter)]
	if child == nil {
		child = &Tree[V]{}
		t.attach(filter, child)
	}
	n := commonLevels(child.levels, filter)
	if n < len(child.levels) {
		fork := &Tree[V]{}
		t.attach(filter[:n], fork)
		fork.attach(child.levels[n+1:], child)
		child = fork
	}
	if n < len(filter) {
		child.Add(filter[n+1:], v)
		return
	}
	if child.values == nil {
		child.values = map[V]struct{}{}
	}
	child.values[v] = struct{}{}
}

// Remove undoes Add.
func (t *Tree[V]) Remove(filter string, v V) {
	child := t.children[firstLevel(filter)]
	switch {
	case child == nil || commonLevels(child.levels, filter) < len(child.levels):
		return
	case len(filter) > len(child.levels):
		child.Remove(filter[len(child.levels)+1:], v)
	default:
		delete(child.values, v)
	}
	if len(child.values) > 0 || len(child.children) > 1 {
		return
	}
	delete(t.children, firstLevel(filter))
	for _, only := range child.children {
		t.attach(child.levels+"/"+only.levels, only)
	}
}

// Match visits each value once for each of its filters that matches a valid topic name.
func (t *Tree[V]) Match(topic string, visit func(V)) {
	if strings.HasPrefix(topic, "$") { // a leading wildcard does not match it
		t.children[firstLevel(topic)].match(topic, visit)
	} else {
		t.matchChildren(topic, visit)
	}
}

func (t *Tree[V]) matchChildren(topic string, visit func(V)) {
	t.children["#"].each(visit)
	t.children[firstLevel(topic)].match(topic, visit)
	t.children["+"].match(topic, visit)
}

// match takes the part of a topic name that begins at the node's levels. The node may be nil.
func (t *Tree[V]) match(topic string, visit func(V)) {
	if t == nil {
		return
	}
	more := true
	for want := range strings.SplitSeq(t.levels, "/") {
		if want == "#" {
			t.each(visit)
			return
		}
		if !more {
			return
		}
		var level string
		level, topic, more = strings.Cut(topic, "/")
		if want != "+" && want != level {
			return
		}
	}
	if more {
		t.matchChildren(topic, visit)
		return
	}
	t.each(visit)
	t.children["#"].each(visit)
}

func (t *Tree[V]) each(visit func(V)) {
	if t != nil {
		for v := range t.values {
			visit(v)
		}
	}
}
