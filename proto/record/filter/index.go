package filter

import (
	"container/list"
	"math"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Index finds the filters that match a record without evaluating all of them. The zero value is empty. An Index is not
// safe for concurrent use.
//
// Each filter is listed under anchors: terms of which at least one holds for any record that matches. An OR needs the
// anchors of both sides, and an AND those of one. Only filters with an anchor that holds are evaluated. A filter that
// then fails moves to anchors that the record did not satisfy, so it settles on its most selective terms. Identical
// filters are evaluated once.
type Index[T any] struct {
	entries map[string]*entry // by text
	anchors map[term]*bucket
	negated list.List          // the buckets of negated terms, which are tested one by one
	headers map[string]*header // the names in anchors
	round   uint64             // counts the calls of Match
	missed  []*entry           // to be moved after this round
}

// entry is one distinct filter.
type entry struct {
	Filter
	values  list.List
	anchors []anchor
	round   uint64 // of the last evaluation
	// The filter moves when misses exceeds patience, which doubles each time. No choice may be a good one.
	misses, patience int32
}

const patienceMax = 1 << 10

type anchor struct {
	term    *term
	element *list.Element
}

// bucket lists the entries that have one anchor.
type bucket struct {
	list.List
	term      *term
	inNegated *list.Element
}

// header counts the anchors that test one header.
type header struct {
	equal    int
	prefixes map[int]int // by length
	round    uint64
}

// Handle identifies a value in an Index.
type Handle struct {
	entry   *entry
	element *list.Element
}

// always is the expression of the filter for all records.
var always = &node{term{op: opOr}, &node{}, &node{term: term{negated: true}}}

// Add lists a value under a filter.
func (x *Index[T]) Add(f Filter, value T) Handle {
	if x.entries == nil {
		x.entries, x.headers = map[string]*entry{}, map[string]*header{}
		x.anchors = map[term]*bucket{}
	}
	e := x.entries[f.text]
	if e == nil {
		if f.All() {
			f.root = always
		}
		e = &entry{Filter: f}
		x.entries[f.text] = e
		x.link(e, nil)
	}
	return Handle{e, e.values.PushBack(value)}
}

// Remove undoes an Add. It must be called at most once for a Handle.
func (x *Index[T]) Remove(h Handle) {
	if h.entry.values.Remove(h.element); h.entry.values.Len() == 0 {
		x.unlink(h.entry)
		delete(x.entries, h.entry.text)
	}
}

// Match calls visit once for each value whose filter matches. visit must not use the index. Match returns how many
// filters and negated terms it has evaluated.
func (x *Index[T]) Match(r *record.Record, visit func(T)) (evaluated int) {
	x.round++
	for i := len(r.Headers) - 1; i >= 0; i-- {
		name, value := r.Headers[i].Key, r.Headers[i].Value
		h := x.headers[name]
		if h == nil || h.round == x.round {
			continue
		}
		h.round = x.round
		evaluated += x.evaluate(x.anchors[term{op: opEqual, name: name, value: string(value)}], r, visit)
		for n := range h.prefixes {
			if n <= len(value) {
				evaluated += x.evaluate(x.anchors[term{op: opPrefix, name: name, value: string(value[:n])}], r, visit)
			}
		}
	}
	for at := x.negated.Front(); at != nil; at = at.Next() {
		b := at.Value.(*bucket)
		if evaluated++; b.term.holds(r) {
			evaluated += x.evaluate(b, r, visit)
		}
	}
	for _, e := range x.missed {
		e.misses, e.patience = 0, min(2*e.patience+1, patienceMax)
		x.unlink(e)
		x.link(e, r)
	}
	x.missed = nil
	return evaluated
}

func (x *Index[T]) evaluate(entries *bucket, r *record.Record, visit func(T)) (evaluated int) {
	if entries == nil {
		return 0
	}
	for at := entries.Front(); at != nil; at = at.Next() {
		e := at.Value.(*entry)
		if e.round == x.round {
			continue
		}
		e.round = x.round
		evaluated++
		if e.Match(r) {
			for v := e.values.Front(); v != nil; v = v.Next() {
				value, _ := v.Value.(T) // fails only for a nil interface
				visit(value)
			}
		} else if e.misses++; e.misses > e.patience {
			x.missed = append(x.missed, e)
		}
	}
	return evaluated
}

// choose returns the cheapest anchors for n. It avoids terms that hold for miss, which may be nil.
func (x *Index[T]) choose(n *node, miss *record.Record) (anchors []anchor, cost float64) {
	if n.op != opAnd && n.op != opOr {
		return []anchor{{term: &n.term}}, x.cost(&n.term, miss)
	}
	left, leftCost := x.choose(n.left, miss)
	right, rightCost := x.choose(n.right, miss)
	switch {
	case n.op == opOr:
		return append(left, right...), leftCost + rightCost
	case leftCost <= rightCost:
		return left, leftCost
	}
	return right, rightCost
}

// cost guesses how often a term holds. A value that many filters name is likely to be a common one.
func (x *Index[T]) cost(t *term, miss *record.Record) float64 {
	const prefixFactor, presenceFactor, negatedCost = 4, 64, 1e9
	cost := 1.0
	if entries := x.anchors[*t]; entries != nil {
		cost += float64(entries.Len())
	}
	switch {
	case miss != nil && t.holds(miss):
		return math.Inf(1)
	case t.negated:
		return negatedCost
	case t.op == opEqual:
		return cost
	case t.value != "":
		return cost * prefixFactor
	}
	return cost * presenceFactor
}

func (x *Index[T]) link(e *entry, miss *record.Record) {
	e.anchors, _ = x.choose(e.root, miss)
	for i, a := range e.anchors {
		b := x.anchors[*a.term]
		if b == nil {
			b = &bucket{term: a.term}
			x.anchors[*a.term] = b
			x.register(b, 1)
		}
		e.anchors[i].element = b.PushBack(e)
	}
}

func (x *Index[T]) unlink(e *entry) {
	for _, a := range e.anchors {
		b := x.anchors[*a.term]
		if b.Remove(a.element); b.Len() == 0 {
			delete(x.anchors, *a.term)
			x.register(b, -1)
		}
	}
}

// register makes a bucket known to Match (delta 1), or unknown (delta -1).
func (x *Index[T]) register(b *bucket, delta int) {
	t := b.term
	if t.negated {
		if delta > 0 {
			b.inNegated = x.negated.PushBack(b)
		} else {
			x.negated.Remove(b.inNegated)
		}
		return
	}
	h := x.headers[t.name]
	if h == nil {
		h = &header{prefixes: map[int]int{}}
		x.headers[t.name] = h
	}
	if t.op == opEqual {
		h.equal += delta
	} else if h.prefixes[len(t.value)] += delta; h.prefixes[len(t.value)] == 0 {
		delete(h.prefixes, len(t.value))
	}
	if h.equal == 0 && len(h.prefixes) == 0 {
		delete(x.headers, t.name)
	}
}
