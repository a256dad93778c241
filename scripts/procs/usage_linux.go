package procs

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"time"
)

// attributes keep Ctrl-C at the terminal away from the brokers and have the kernel end them should this process die.
func attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// Usage is what broker i has used. It is an error if it does not run, or ends meanwhile.
func (c *Cluster) Usage(i int) (Usage, error) {
	p := c.procs[i].Load()
	if p == nil {
		return Usage{}, fmt.Errorf("broker %d does not run", i+1)
	}
	return UsageOf(p.cmd.Process.Pid)
}

// UsageOf reads what a process has used from /proc, in which a tick is 10 ms.
func UsageOf(pid int) (Usage, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return Usage{}, err
	}
	// The second field is the program's name in parentheses; from the third on, index 11 and 12 are user and system
	// time, 21 is pages resident.
	f := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	if len(f) < 22 {
		return Usage{}, fmt.Errorf("/proc/%d/stat has %d fields", pid, len(f))
	}
	n := func(i int) int64 { v, _ := strconv.ParseInt(string(f[i]), 10, 64); return v }
	u := Usage{CPU: time.Duration(n(11)+n(12)) * 10 * time.Millisecond, RSS: n(21) * int64(os.Getpagesize())}
	u.Written, err = ioCounter(pid, "write_bytes")
	if err != nil {
		return u, err
	}
	u.Read, err = ioCounter(pid, "rchar")
	return u, err
}

func ioCounter(pid int, name string) (int64, error) {
	io, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err != nil {
		return 0, err
	}
	for line := range bytes.Lines(io) {
		if rest, ok := bytes.CutPrefix(line, []byte(name+":")); ok {
			return strconv.ParseInt(string(bytes.TrimSpace(rest)), 10, 64)
		}
	}
	return 0, fmt.Errorf("/proc/%d/io has no %s", pid, name)
}

func freeBytes(dir string) (uint64, error) {
	var fs syscall.Statfs_t
	err := syscall.Statfs(dir, &fs)
	return fs.Bavail * uint64(fs.Bsize), err
}
