package server

import (
	"testing"
	"testing/synctest"
)

func TestSmallResponsesPassWaitersWithinABound(t *testing.T) {
	for waiting, want := range map[int64]int{400: 10, 1600: 0} {
		synctest.Test(t, func(t *testing.T) {
			b := NewBudget(1600)
			b.Overdraw(1600)
			go func() { _ = b.Acquire(t.Context(), waiting) }()
			synctest.Wait()
			passed := 0
			for b.TryAcquireAhead(10) {
				passed++
			}
			if passed != want || b.EqualPart() != 800 {
				t.Errorf("%d passed a request for %d, want %d; an equal part is %d", passed, waiting, want, b.EqualPart())
			}
		})
	}
}
