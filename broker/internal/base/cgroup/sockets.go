package cgroup

import (
	"io/fs"
	"strconv"
	"strings"
)

// Sockets returns a function that reads the bytes of socket buffers that count against the process's cgroup. Only
// version 2 counts them. The result is 0 if the cgroup allows more than limit, because other programs may share it.
func Sockets(root fs.FS, limit int64) func() int64 {
	s := find(root)
	return func() int64 {
		if s.lowest > limit {
			return 0
		}
		_, rest, _ := strings.Cut(s.read(s.statistics), "\nsock ")
		text, _, _ := strings.Cut(rest, "\n")
		bytes, _ := strconv.ParseInt(text, 10, 64) // 0 without the line
		return bytes
	}
}
