package transport

import (
	"testing"
	"time"
)

func TestOnlyALeaderWithoutProgressIsStalled(t *testing.T) {
	const every = 500 * time.Millisecond
	for name, tc := range map[string]struct {
		claims int
		apart  time.Duration
		commit func(claim int) uint64
		want   bool
	}{
		"no progress":                 {12, every, func(int) uint64 { return 5 }, true},
		"not for long":                {9, every, func(int) uint64 { return 5 }, false},
		"slow progress":               {99, every, func(claim int) uint64 { return uint64(claim / 8) }, false},
		"nothing to commit":           {99, every, func(int) uint64 { return 100 }, false},
		"a paused broker":             {3, time.Minute, func(int) uint64 { return 5 }, false},
		"claims that arrive together": {99, 0, func(int) uint64 { return 5 }, false},
	} {
		u, now := uncommitted{term: 2, stored: 100}, time.Duration(0)
		for i := range tc.claims {
			now += tc.apart
			u.claimed(2, tc.commit(i), now)
		}
		if got := u.stalled(2, now, every); got != tc.want || u.stalled(3, now, every) {
			t.Errorf("%s: stalled is %v", name, got)
		}
	}
}
