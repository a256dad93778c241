package growth

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/load"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

var config = metadata.GrowthConfig{Max: 100, BytesPerSecond: 1000, Window: 5 * time.Minute}

// traffic returns the rate of partition p of n in a round of 10 s, or -1 if it has no leader.
type traffic func(round, p, n int) int64

// sizes runs the rule for two hours, and returns the partition counts.
func sizes(t *testing.T, first int, rate traffic) []int {
	var w window
	out, loads, last := []int{first}, make([]load.Partition, first), 0
	for round := range 720 {
		for p := range loads {
			l, r := &loads[p], rate(round, p, len(loads))
			l.RecentIn, l.Leads = max(r, 0), r >= 0
			l.BytesIn += int64((1 - math.Exp(-1.0/3)) * float64(l.RecentIn-l.BytesIn))
		}
		v, ended := w.observe(config, time.Unix(int64(10*round), 0), loads)
		if n := len(loads); ended && v.partitions != n {
			if v.partitions < n || v.partitions > min(2*n, config.Max) || round-last < 30 {
				t.Fatalf("round %d: from %d to %d partitions, after a step in round %d", round, n, v.partitions, last)
			}
			out, loads, last = append(out, v.partitions), append(loads, make([]load.Partition, v.partitions-n)...), round
		}
	}
	return out
}

func either(condition bool, a, b int64) int64 {
	if condition {
		return a
	}
	return b
}

func TestRule(t *testing.T) {
	for name, c := range map[string]struct {
		rate traffic
		want []int
	}{
		"at the threshold":  {func(_, _, _ int) int64 { return 1000 }, []int{2}},
		"even":              {func(_, _, n int) int64 { return 9000 / int64(n) }, []int{1, 2, 4, 8, 12}},
		"up to the maximum": {func(_, _, _ int) int64 { return 1e9 }, []int{30, 60, 100}},
		"above the maximum": {func(_, _, _ int) int64 { return 1e9 }, []int{101}},
		"short bursts":      {func(r, _, _ int) int64 { return either(r%60 < 6, 1e5, 0) }, []int{2}},
		"one huge burst":    {func(r, _, _ int) int64 { return either(r == 5, 1e12, 0) }, []int{2}},
		"falling load":      {func(r, _, n int) int64 { return either(r < 50, 4000/int64(n), 0) }, []int{2, 4}},
		"hot key":           {func(_, p, n int) int64 { return either(p == 7%n, 1e6, 500) }, []int{4}},
		"pinned producer":   {func(_, p, _ int) int64 { return either(p == 0, 1e6, 0) }, []int{1, 2}},
		"stale producers":   {func(_, p, _ int) int64 { return either(p < 4, 1e6, 0) }, []int{4, 8}},
		"no leader":         {func(_, p, _ int) int64 { return either(p == 0, -1, 1e6) }, []int{4}},
	} {
		if got := sizes(t, c.want[0], c.rate); !slices.Equal(got, c.want) {
			t.Errorf("%s: partitions %v, want %v", name, got, c.want)
		}
	}
}

func TestFewKeysBoundTheGrowth(t *testing.T) {
	for seed := range uint64(50) {
		rng := rand.New(rand.NewPCG(seed, 0))
		hashes := rng.Perm(1000)[:1+rng.IntN(8)]
		got := sizes(t, 1, func(_, p, n int) int64 {
			return either(slices.ContainsFunc(hashes, func(h int) bool { return h%n == p }), 1e6, rng.Int64N(900))
		})
		if slices.Max(got) >= 4*len(hashes) {
			t.Errorf("seed %d: %d keys gave partitions %v", seed, len(hashes), got)
		}
	}
}
