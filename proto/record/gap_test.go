package record

import "testing"

func TestDistanceLeavesOutTheGapsOfRecoveries(t *testing.T) {
	for _, c := range []struct {
		name     string
		from, to Offset
		want     int64
	}{
		{"no gap", 3, 10, 7},
		{"backwards", 10, 3, 0},
		{"a long log", 0, RecoveryGap / 2, int64(RecoveryGap / 2)},
		{"only a gap", 10, RecoveryGap + 10, 0},
		{"around a gap", 3, RecoveryGap + 15, 12},
		{"around two gaps", 3, 2*RecoveryGap + 15, 12},
		{"from a lost record", 500, RecoveryGap + 15, 0},
	} {
		if got := Distance(c.from, c.to); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}
