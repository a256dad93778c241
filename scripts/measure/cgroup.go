package measure

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
)

// Cgroup is the directory of a memory cgroup.
type Cgroup string

// OwnCgroup returns this process's cgroup, so that its limits also apply to the brokers.
func OwnCgroup() string {
	groups, _ := os.ReadFile("/proc/self/cgroup")
	if m := regexp.MustCompile(`:memory:(.*)`).FindSubmatch(groups); m != nil {
		return "/sys/fs/cgroup/memory" + string(m[1])
	}
	return "" // in version 2, a cgroup with processes cannot limit its children
}

// NewCgroup creates a cgroup with a limit and without swap.
func NewCgroup(parent string, limit int64) (Cgroup, error) {
	if parent == "" {
		return "", errors.New("set -cgroup to a cgroup that has memory in its cgroup.subtree_control")
	}
	dir, err := os.MkdirTemp(parent, "flotilla-")
	if err != nil {
		return "", fmt.Errorf("creating a cgroup, which needs root: %w", err)
	}
	write := func(file string, n int64) error {
		f, err := os.OpenFile(filepath.Join(dir, file), os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = fmt.Fprint(f, n)
		return errors.Join(err, f.Close())
	}
	err = write("memory.max", limit)
	if errors.Is(err, os.ErrNotExist) {
		err = write("memory.limit_in_bytes", limit)
	}
	if err != nil {
		return "", errors.Join(err, os.Remove(dir))
	}
	// These files depend on the version and the kernel. The last one makes version 1 count socket buffers.
	_ = write("memory.swap.max", 0)
	_ = write("memory.memsw.limit_in_bytes", limit)
	_ = write("memory.kmem.tcp.limit_in_bytes", limit)
	return Cgroup(dir), nil
}

// Wrap returns a command line that runs argv in the cgroup.
func (c Cgroup) Wrap(argv []string) []string {
	return append([]string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, string(c)}, argv...)
}

// number returns the number after a prefix at the start of a line, or 0.
func (c Cgroup) number(file, prefix string) (n int64) {
	text, _ := os.ReadFile(filepath.Join(string(c), file))
	if m := regexp.MustCompile(`(?m)^` + prefix + `(\d+)`).FindSubmatch(text); m != nil {
		n, _ = strconv.ParseInt(string(m[1]), 10, 64)
	}
	return n
}

// Kills counts the processes that the kernel has killed for lack of memory.
func (c Cgroup) Kills() int64 {
	return c.number("memory.events", "oom_kill ") + c.number("memory.oom_control", "oom_kill ")
}

// Usage is the memory that the kernel cannot reclaim: anonymous pages and socket buffers.
func (c Cgroup) Usage() int64 {
	return c.number("memory.stat", "(?:anon|rss) ") + c.number("memory.stat", "sock ") +
		c.number("memory.kmem.tcp.usage_in_bytes", "")
}

// Remove deletes the cgroup, whose processes must have ended.
func (c Cgroup) Remove() error { return os.Remove(string(c)) }
