package format

import (
	"fmt"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

const (
	// MaxTypeDepth limits the nesting of a typed.Type, whose root has the depth 1. Deeper parts become JSON text.
	MaxTypeDepth = 32
	// MaxTypeNodes limits the types within a typed.Type. A named type counts once for each use.
	MaxTypeNodes = 10_000
)

// ErrTooWide means that a schema exceeds MaxTypeNodes.
var ErrTooWide = fmt.Errorf("the schema has more than %d columns, counting nested ones", MaxTypeNodes)

// Types makes the parts of one typed.Type, and counts them.
type Types struct{ count int }

// New returns a type of the given kind.
func (ts *Types) New(kind typed.Kind) *typed.Type {
	ts.count++
	return &typed.Type{Kind: kind}
}

// Full reports whether the types exceed MaxTypeNodes. The caller then stops descending, and returns ErrTooWide.
func (ts *Types) Full() bool { return ts.count > MaxTypeNodes }

// Cycles finds the recursive types that root leads to. Types that lead to each other get the same positive number, and
// other types get none.
//
// A decoder expands only the outermost struct of each such group, and makes JSON text of the structs within it.
// Expanding each path until it repeats a type would give a number of columns that is factorial in the group's size.
func Cycles[N comparable](root N, next func(N) []N) map[N]int {
	// This is Tarjan's algorithm for strongly connected components.
	groups, order, done := map[N]int{}, map[N]int{}, map[N]bool{}
	var stack []N
	var visit func(N) int
	visit = func(n N) int {
		own, start, loops := len(order)+1, len(stack), false
		order[n], stack = own, append(stack, n)
		lowest := own
		for _, child := range next(n) {
			loops = loops || child == n
			if order[child] == 0 {
				lowest = min(lowest, visit(child))
			} else if !done[child] {
				lowest = min(lowest, order[child])
			}
		}
		if lowest < own {
			return lowest
		}
		for _, member := range stack[start:] {
			done[member] = true
			if loops || len(stack) > start+1 {
				groups[member] = own
			}
		}
		stack = stack[:start]
		return own
	}
	visit(root)
	return groups
}
