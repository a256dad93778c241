package main

import (
	"encoding/binary"
	"fmt"
	"os"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// systemCallID holds the number of the tracepoint at the entry of every system call, if tracefs is mounted.
const systemCallID = "/sys/kernel/tracing/events/raw_syscalls/sys_enter/id"

// counter is one of the kernel's performance counters, for all threads of some processes.
type counter struct{ fds []int }

// openCounters opens the counters that the machine has and that this user may read, by the names of their figures.
func openCounters(pids []int) map[string]*counter {
	wanted := map[string]unix.PerfEventAttr{
		"Context switches": {Type: unix.PERF_TYPE_SOFTWARE, Config: unix.PERF_COUNT_SW_CONTEXT_SWITCHES},
		"Instructions":     {Type: unix.PERF_TYPE_HARDWARE, Config: unix.PERF_COUNT_HW_INSTRUCTIONS},
	}
	text, _ := os.ReadFile(systemCallID) // without the file there is no number
	if id, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil {
		wanted["System calls"] = unix.PerfEventAttr{Type: unix.PERF_TYPE_TRACEPOINT, Config: id}
	}
	counters := map[string]*counter{}
	for name, attr := range wanted {
		c := &counter{}
		if err := c.open(attr, pids); err != nil {
			c.close()
			continue
		}
		counters[name] = c
	}
	return counters
}

// open attaches the counter to each thread. Threads that start later inherit it.
func (c *counter) open(attr unix.PerfEventAttr, pids []int) error {
	attr.Size, attr.Bits = uint32(unsafe.Sizeof(attr)), unix.PerfBitInherit
	for _, pid := range pids {
		threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
		if err != nil {
			return err
		}
		for _, thread := range threads {
			tid, err := strconv.Atoi(thread.Name())
			if err != nil {
				return err
			}
			fd, err := unix.PerfEventOpen(&attr, tid, -1, -1, unix.PERF_FLAG_FD_CLOEXEC)
			if err != nil {
				return err
			}
			c.fds = append(c.fds, fd)
		}
	}
	return nil
}

func (c *counter) read() (sum uint64, err error) {
	var count [8]byte
	for _, fd := range c.fds {
		if _, err := unix.Read(fd, count[:]); err != nil {
			return 0, fmt.Errorf("reading a performance counter: %w", err)
		}
		sum += binary.NativeEndian.Uint64(count[:])
	}
	return sum, nil
}

func (c *counter) close() {
	for _, fd := range c.fds {
		_ = unix.Close(fd)
	}
}
