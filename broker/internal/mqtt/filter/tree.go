package filter

import "strings"

// Tree finds the values whose filters match a topic name. The zero value is empty. It has no lock.
type Tree[V comparable] struct {
	children map[string]*Tree[V]
	values   map[V]struct{}
}

// Add files v under a valid filter, unless it is there already.
func (t *Tree[V]) Add(filter string, v V) {
	for level := range strings.SplitSeq(filter, "/") {
		if t.children == nil {
			t.children = map[string]*Tree[V]{}
		}
		if t.children[level] == nil {
			t.children[level] = &Tree[V]{}
		}
		t = t.children[level]
	}
	if t.values == nil {
		t.values = map[V]struct{}{}
	}
	t.values[v] = struct{}{}
}

// Remove undoes Add.
func (t *Tree[V]) Remove(filter string, v V) {
	level, rest, more := strings.Cut(filter, "/")
	child := t.children[level]
	switch {
	case child == nil:
		return
	case more:
		child.Remove(rest, v)
	default:
		delete(child.values, v)
	}
	if len(child.children)+len(child.values) == 0 {
		delete(t.children, level)
	}
}

// Match visits each value once for each of its filters that matches a valid topic name.
func (t *Tree[V]) Match(topic string, visit func(V)) {
	t.match(topic, !strings.HasPrefix(topic, "$"), visit)
}

func (t *Tree[V]) match(topic string, wildcards bool, visit func(V)) {
	level, rest, more := strings.Cut(topic, "/")
	next := [2]*Tree[V]{t.children[level]}
	if wildcards {
		t.children["#"].each(visit)
		next[1] = t.children["+"]
	}
	for _, child := range next {
		switch {
		case child == nil:
		case more:
			child.match(rest, true, visit)
		default:
			child.each(visit)
			child.children["#"].each(visit)
		}
	}
}

func (t *Tree[V]) each(visit func(V)) {
	if t != nil {
		for v := range t.values {
			visit(v)
		}
	}
}
