package cgroup

import (
	"io/fs"
	"math"
	"path"
	"strconv"
	"strings"
)

// CPULimit returns a function that reads the lowest CPU limit of the process's cgroup and its ancestors, in CPUs. The
// limit can change while the process runs. It is +Inf if there is none. The function is safe for concurrent use.
func CPULimit(root fs.FS) func() float64 {
	dirs := (&search{root: root}).directories("cpu")
	return func() float64 {
		s, lowest := search{root: root}, math.Inf(1)
		for _, dir := range dirs {
			text := s.read(path.Join(dir, "cpu.max"))
			if text == "" {
				text = s.read(path.Join(dir, "cpu.cfs_quota_us")) + " " + s.read(path.Join(dir, "cpu.cfs_period_us"))
			}
			lowest = min(lowest, parseQuota(text))
		}
		return lowest
	}
}

// parseQuota divides a quota by the period that follows it. Without a limit, the quota is "max" or -1.
func parseQuota(text string) float64 {
	if fields := strings.Fields(text); len(fields) == 2 {
		quota, _ := strconv.ParseUint(fields[0], 10, 64)
		period, _ := strconv.ParseUint(fields[1], 10, 64)
		if quota > 0 && period > 0 {
			return float64(quota) / float64(period)
		}
	}
	return math.Inf(1)
}
