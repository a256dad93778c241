package pmap

import (
	"cmp"
	"iter"
	"strings"
)

// All yields the entries in the order of their keys.
func (m Map[K, V]) All() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) { m.root.walk(nil, yield) }
}

// From yields the entries whose keys are at least first, in order.
func (m Map[K, V]) From(first K) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) { m.root.walk(&first, yield) }
}

// WithPrefix yields the entries whose keys begin with prefix, in order.
func WithPrefix[V any](m Map[string, V], prefix string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		m.root.walk(&prefix, func(key string, value V) bool { return strings.HasPrefix(key, prefix) && yield(key, value) })
	}
}

// Max returns the greatest key, or the zero value if the map is empty.
func (m Map[K, V]) Max() (key K) {
	for n := m.root; n != nil; n = n.right {
		key = n.key
	}
	return key
}

func (n *node[K, V]) walk(first *K, yield func(K, V) bool) bool {
	for n != nil && first != nil && n.key < *first {
		n = n.right
	}
	return n == nil || n.left.walk(first, yield) && yield(n.key, n.value) && n.right.walk(nil, yield)
}

// Change is the value of a key in two versions. A version that lacks the key has the zero value.
type Change[V any] struct{ Old, New V }

// Diff yields, in order, the keys that only one version has, and those whose values are not equal. It skips the
// subtrees that the versions share.
func (m Map[K, V]) Diff(old Map[K, V], equal func(a, b V) bool) iter.Seq2[K, Change[V]] {
	return func(yield func(K, Change[V]) bool) { differ[K, V]{equal, yield}.run(old.root, m.root, nil, nil) }
}

// Same is the argument of Diff for comparable values.
func Same[V comparable](a, b V) bool { return a == b }

type differ[K cmp.Ordered, V any] struct {
	equal func(a, b V) bool
	yield func(K, Change[V]) bool
}

// run compares the keys strictly between lo and hi. If the roots of that range differ, the higher one is missing from
// the other tree: it would be the root there too.
func (d differ[K, V]) run(a, b *node[K, V], lo, hi *K) bool {
	if a == b {
		return true
	}
	switch a, b = a.within(lo, hi), b.within(lo, hi); {
	case a == b:
		return true
	case b == nil || a != nil && a.above(b):
		return d.run(a.left, b, lo, &a.key) && d.yield(a.key, Change[V]{Old: a.value}) && d.run(a.right, b, &a.key, hi)
	case a == nil || b.above(a):
		return d.run(a, b.left, lo, &b.key) && d.yield(b.key, Change[V]{New: b.value}) && d.run(a, b.right, &b.key, hi)
	}
	return d.run(a.left, b.left, lo, &a.key) &&
		(d.equal(a.value, b.value) || d.yield(a.key, Change[V]{a.value, b.value})) &&
		d.run(a.right, b.right, &a.key, hi)
}

// within returns the highest node strictly between lo and hi. A nil bound is open.
func (n *node[K, V]) within(lo, hi *K) *node[K, V] {
	for n != nil {
		switch {
		case lo != nil && n.key <= *lo:
			n = n.right
		case hi != nil && n.key >= *hi:
			n = n.left
		default:
			return n
		}
	}
	return nil
}
