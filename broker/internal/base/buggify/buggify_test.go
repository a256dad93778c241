package buggify

import (
	"slices"
	"testing"
)

// firings returns the calls, of 4,000, at which a new switch fires.
func firings(name string) []int {
	var calls []int
	s := New(name, 8)
	for call := range 4000 {
		if s.Fires() {
			calls = append(calls, call)
		}
	}
	return calls
}

func TestSwitches(t *testing.T) {
	t.Cleanup(func() { seed.Store(nil) })
	if calls := firings("a"); len(calls) > 0 {
		t.Fatalf("a switch that is off fired %d times", len(calls))
	}

	Enable(1)
	first := firings("a")
	if len(first) < 400 || len(first) > 600 {
		t.Errorf("the switch fired %d times, want about 500", len(first))
	}
	if !slices.Equal(first, firings("a")) {
		t.Error("the same seed gave other firings")
	}
	if slices.Equal(first, firings("b")) {
		t.Error("two switches fire together")
	}

	resume := Suspend()
	if calls := firings("a"); len(calls) > 0 {
		t.Errorf("a suspended switch fired %d times", len(calls))
	}
	resume()

	Enable(2)
	if calls := firings("a"); len(calls) == 0 || slices.Equal(first, calls) {
		t.Errorf("another seed gave no other firings, but %d", len(calls))
	}
}
