package cgroup

import (
	"math"
	"testing"
	"testing/fstest"
)

func TestCPULimit(t *testing.T) {
	none := math.Inf(1)
	v1 := func(quota string) fstest.MapFS {
		return system("5:cpuset:/b\n4:cpu,memory:/a\n0::/", mountV2+mountV1,
			"v1/a/cpu.cfs_quota_us", quota, "v1/a/cpu.cfs_period_us", "100000")
	}
	for name, c := range map[string]struct {
		root fstest.MapFS
		want float64
	}{
		"not Linux":   {fstest.MapFS{}, none},
		"v2":          {system("0::/", mountV2, "v2/cpu.max", "100000 100000"), 1},
		"v2 no limit": {system("0::/", mountV2, "v2/cpu.max", "max 100000"), none},
		"v2 parent":   {system("0::/a/b", mountV2, "v2/a/b/cpu.max", "4000 1000", "v2/a/cpu.max", "2500 1000"), 2.5},
		"malformed":   {system("0::/", mountV2, "v2/cpu.max", "0 0"), none},
		"v1":          {v1("50000"), 0.5},
		"v1 no limit": {v1("-1"), none},
	} {
		if got := CPULimit(c.root)(); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestCPULimitFollowsAResize(t *testing.T) {
	root := system("0::/", mountV2, "v2/cpu.max", "1000 1000")
	limit := CPULimit(root)
	before := limit()
	root["v2/cpu.max"].Data = []byte("3000 1000\n")
	if after := limit(); before != 1 || after != 3 {
		t.Errorf("the limit went from %v to %v", before, after)
	}
}
