package cgroup

import (
	"testing"
	"testing/fstest"
)

func TestSockets(t *testing.T) {
	root := fstest.MapFS{
		"proc/self/cgroup":                     {Data: []byte("0::/pod/broker\n")},
		"proc/self/mountinfo":                  {Data: []byte("30 23 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n")},
		"sys/fs/cgroup/pod/memory.max":         {Data: []byte("1000000\n")},
		"sys/fs/cgroup/pod/broker/memory.stat": {Data: []byte("anon 1\nsock 4096\nshmem 2\n")},
	}
	for limit, want := range map[int64]int64{1000000: 4096, 500000: 0} {
		if got := Sockets(root, limit)(); got != want {
			t.Errorf("with a limit of %d: %d bytes, want %d", limit, got, want)
		}
	}
	if got := Sockets(fstest.MapFS{}, 1000000)(); got != 0 {
		t.Errorf("without cgroups: %d bytes", got)
	}
}
