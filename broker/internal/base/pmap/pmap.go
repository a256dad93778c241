// Package pmap is a persistent ordered map. A change copies O(log n) nodes and shares the rest with the earlier
// version, so versions are cheap to keep and to compare.
//
// The map is a treap whose priorities are hashes of the keys. Its shape depends only on the set of keys, which Diff
// relies on. The hash seed is random, so clients cannot choose keys that unbalance it. No result depends on the seed.
package pmap

import (
	"cmp"
	"hash/maphash"
)

var seed = maphash.MakeSeed()

// Map is one version of a map. The zero value is empty. Any number of goroutines may read it.
type Map[K cmp.Ordered, V any] struct{ root *node[K, V] }

type node[K cmp.Ordered, V any] struct {
	key         K
	value       V
	left, right *node[K, V]
	batch       *Batch // that made the node
	priority    uint32
	size        int32 // of the subtree
}

// A Batch lets a series of changes modify the nodes that it has copied, instead of copying them again. Do not use a
// Batch after sharing a Map that it changed. With a nil Batch, every change copies.
type Batch struct{ _ byte } // not empty, so that each has its own address

// Len returns the number of keys.
func (m Map[K, V]) Len() int { return int(m.root.len()) }

// Get returns the value of a key.
func (m Map[K, V]) Get(key K) (value V, ok bool) {
	for n := m.root; n != nil; {
		switch {
		case key == n.key:
			return n.value, true
		case key < n.key:
			n = n.left
		default:
			n = n.right
		}
	}
	return value, false
}

// At returns the value of a key, or the zero value.
func (m Map[K, V]) At(key K) V {
	value, _ := m.Get(key)
	return value
}

// Set returns a version in which the key has the value.
func (m Map[K, V]) Set(key K, value V) Map[K, V] {
	m.Put(nil, key, value)
	return m
}

// Delete returns a version without the key.
func (m Map[K, V]) Delete(key K) Map[K, V] {
	m.Remove(nil, key)
	return m
}

// Put replaces m by a version in which the key has the value.
func (m *Map[K, V]) Put(b *Batch, key K, value V) { m.root = m.root.put(b, key, value) }

// Remove replaces m by a version without the key.
func (m *Map[K, V]) Remove(b *Batch, key K) {
	if _, ok := m.Get(key); ok {
		m.root = m.root.remove(b, key)
	}
}

func (n *node[K, V]) len() int32 {
	if n == nil {
		return 0
	}
	return n.size
}

// above reports whether n belongs closer to the root than other.
func (n *node[K, V]) above(other *node[K, V]) bool {
	return n.priority > other.priority || n.priority == other.priority && n.key < other.key
}

// own returns n, or a copy of it, for modification.
func (n *node[K, V]) own(b *Batch) *node[K, V] {
	if b == nil || n.batch != b {
		n = new(*n)
		n.batch = b
	}
	return n
}

// link sets the children of an owned node.
func (n *node[K, V]) link(left, right *node[K, V]) *node[K, V] {
	n.left, n.right, n.size = left, right, left.len()+1+right.len()
	return n
}

// put returns an owned node.
func (n *node[K, V]) put(b *Batch, key K, value V) *node[K, V] {
	if n == nil {
		return &node[K, V]{key: key, value: value, batch: b, priority: uint32(maphash.Comparable(seed, key)), size: 1}
	}
	switch n = n.own(b); {
	case key == n.key:
		n.value = value
		return n
	case key < n.key:
		child := n.left.put(b, key, value)
		if child.above(n) {
			return child.link(child.left, n.link(child.right, n.right))
		}
		return n.link(child, n.right)
	default:
		child := n.right.put(b, key, value)
		if child.above(n) {
			return child.link(n.link(n.left, child.left), child.right)
		}
		return n.link(n.left, child)
	}
}

// remove requires that the subtree has the key.
func (n *node[K, V]) remove(b *Batch, key K) *node[K, V] {
	switch {
	case key == n.key:
		return n.left.join(b, n.right)
	case key < n.key:
		return n.own(b).link(n.left.remove(b, key), n.right)
	default:
		return n.own(b).link(n.left, n.right.remove(b, key))
	}
}

// join merges n with a tree of greater keys.
func (n *node[K, V]) join(b *Batch, right *node[K, V]) *node[K, V] {
	switch {
	case n == nil || right == nil:
		return cmp.Or(n, right)
	case n.above(right):
		return n.own(b).link(n.left, n.right.join(b, right))
	default:
		return right.own(b).link(n.join(b, right.left), right.right)
	}
}
