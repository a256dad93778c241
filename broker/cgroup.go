package broker

import (
	"io/fs"

	"github.com/flotilla-log/flotilla/broker/internal/base/cgroup"
)

// CgroupMemoryLimit returns the lowest memory limit of the process's cgroup and its ancestors in bytes, or 0 if there
// is none. root is the root file system. With an error, the result covers the files that could be read.
func CgroupMemoryLimit(root fs.FS) (int64, error) { return cgroup.MemoryLimit(root) }

// CgroupSockets returns a function that reads the bytes of socket buffers that count against the process's cgroup. Its
// result is 0 if the cgroup allows more than limit, because other programs may share it.
func CgroupSockets(root fs.FS, limit int64) func() int64 { return cgroup.Sockets(root, limit) }
