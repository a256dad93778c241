package replicas

import (
	"slices"
	"testing"
)

func TestDueForRecoveryPoint(t *testing.T) {
	each := func(n int, bytes int64) []recoveryCost { return slices.Repeat([]recoveryCost{{bytes: bytes}}, n) }
	for name, c := range map[string]struct {
		costs []recoveryCost
		want  int
	}{
		"within the bound":  {each(6, 128<<20), 0},
		"many replicas":     {each(2000, 64<<20), 2000 - 12},
		"the largest first": {append(each(700, 1<<20), each(1, 100<<20)...), 1},
		"not worthwhile":    {each(10_000, recoveryBytesMin-1), 0},
	} {
		if got := len(dueForRecoveryPoint(c.costs)); got != c.want {
			t.Errorf("%s: %d replicas are due, want %d", name, got, c.want)
		}
	}
}
