package cgroup

import (
	"testing"
	"testing/fstest"
)

const (
	mountV1 = "40 36 0:36 / /v1 rw shared:9 - cgroup cgroup rw,cpu,memory\n"
	mountV2 = "46 36 0:42 / /v2 rw - cgroup2 cgroup2 rw\n"
)

// system takes the names and contents of further files in turn.
func system(groups, mounts string, files ...string) fstest.MapFS {
	root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(groups)}, "proc/self/mountinfo": {Data: []byte(mounts)}}
	for i := 0; i < len(files); i += 2 {
		root[files[i]] = &fstest.MapFile{Data: []byte(files[i+1] + "\n")}
	}
	return root
}

func TestMemoryLimit(t *testing.T) {
	const docker = `40 36 0:36 /docker/a /my\040v1 rw - cgroup cgroup rw,memory`
	for name, c := range map[string]struct {
		root fstest.MapFS
		want int64
	}{
		"not Linux":    {fstest.MapFS{}, 0},
		"v2 namespace": {system("0::/\n", mountV2, "v2/memory.max", "512"), 512},
		"v2 no limit":  {system("0::/a", mountV2, "v2/a/memory.max", "max"), 0},
		"v2 parent":    {system("0::/a/b:c", mountV2, "v2/a/b:c/memory.max", "900", "v2/a/memory.max", "512"), 512},
		"v2 child":     {system("0::/a/b:c", mountV2, "v2/a/b:c/memory.max", "300", "v2/a/memory.max", "512"), 300},
		"v2 high":      {system("0::/", mountV2, "v2/memory.max", "512", "v2/memory.high", "400"), 400},
		"v2 outside":   {system("0::/../b", mountV2, "v2/memory.max", "512"), 0},
		"hybrid":       {system("4:cpu,memory:/a\n0::/", mountV2+mountV1, "v1/a/memory.limit_in_bytes", "512"), 512},
		"v1 no limit":  {system("4:memory:/", mountV1, "v1/memory.limit_in_bytes", "9223372036854771712"), 0},
		"v1 subtree":   {system("4:memory:/docker/a", docker, "my v1/memory.limit_in_bytes", "512"), 512},
		"v1 sibling":   {system("4:memory:/docker/ab", docker, "my v1/memory.limit_in_bytes", "512"), 0},
		"v1 hidden":    {system("4:memory:/", mountV1, "v1/memory.stat", "rss 1\nhierarchical_memory_limit 64\nx 2"), 64},
	} {
		if got, err := MemoryLimit(c.root); got != c.want || err != nil {
			t.Errorf("%s: got %d, %v; want %d", name, got, err, c.want)
		}
	}
	got, err := MemoryLimit(system("0::/a", mountV2, "v2/a/memory.max", "lots", "v2/memory.max", "512"))
	if got != 512 || err == nil {
		t.Errorf("a malformed file: got %d, %v", got, err)
	}
}

func FuzzMemoryLimit(f *testing.F) {
	f.Add("0::/a", mountV1+mountV2, "18446744073709551615")
	f.Fuzz(func(t *testing.T, groups, mounts, limit string) {
		if got, _ := MemoryLimit(system(groups, mounts, "v2/a/memory.max", limit)); got < 0 || got >= unlimited {
			t.Errorf("got %d", got)
		}
	})
}
