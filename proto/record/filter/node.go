package filter

import "github.com/flotilla-log/flotilla/proto/record"

type operator uint8

const (
	opEqual  operator = iota
	opPrefix          // with an empty value: the header is present
	opAnd
	opOr
)

// term is a test of one header.
type term struct {
	op          operator
	negated     bool
	name, value string
}

func (t *term) holds(r *record.Record) bool {
	v, ok := r.Header(t.name)
	if t.op == opPrefix {
		v = v[:min(len(v), len(t.value))]
	}
	return (ok && string(v) == t.value) != t.negated
}

// node is a term, or the AND or OR of two nodes. Only terms are negated.
type node struct {
	term
	left, right *node
}

func (n *node) match(r *record.Record) bool {
	switch n.op {
	case opAnd:
		return n.left.match(r) && n.right.match(r)
	case opOr:
		return n.left.match(r) || n.right.match(r)
	default:
		return n.holds(r)
	}
}

// negate inverts n in place, by De Morgan's laws. n is nil after a syntax error.
func (n *node) negate() *node {
	switch {
	case n == nil:
	case n.op == opAnd:
		n.op, n.left, n.right = opOr, n.left.negate(), n.right.negate()
	case n.op == opOr:
		n.op, n.left, n.right = opAnd, n.left.negate(), n.right.negate()
	default:
		n.negated = !n.negated
	}
	return n
}
