package covering

import (
	"math/rand/v2"
	"testing"
)

// Value 0 of the first dimension needs value 0 of the second, which needs value 0 of the third.
func TestConstraintsCombine(t *testing.T) {
	all := Choice{0b11, 0b11, 0b11}
	s := NewSpace(all, func(a, va, b, vb int) bool {
		if a > b {
			a, va, b, vb = b, vb, a, va
		}
		return b != a+1 || va != 0 || vb == 0
	})
	if s.Possible(all.With(0, 0).With(2, 1)) {
		t.Error("a pair is possible although no row has it")
	}
	if pairs := s.Pairs(); len(pairs) != 9 {
		t.Errorf("there are %d pairs, want 9", len(pairs))
	}
	if rows := s.Draw(rand.New(rand.NewPCG(1, 0)), s.Pairs()); len(rows) != 4 {
		t.Errorf("the rows are %v, want all four that are possible", rows)
	}
}
