package main

import (
	"fmt"
	"os"
	"strings"
	"syscall"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

// usage is what processes have used since they started. What a process has used is lost when it ends.
type usage struct {
	cpu     float64 // seconds, user and system
	written float64 // bytes that were sent to the disk (write_bytes in /proc/PID/io)
	rss     float64 // bytes, of the largest
}

func (u usage) minus(v usage) usage {
	return usage{cpu: u.cpu - v.cpu, written: u.written - v.written, rss: u.rss}
}

// usageOf adds up the usage of processes.
func usageOf(pids []int) (usage, error) {
	var sum usage
	for _, pid := range pids {
		u, err := procs.UsageOf(pid)
		if err != nil {
			return usage{}, fmt.Errorf("process %d: %w", pid, err)
		}
		sum.cpu += u.CPU.Seconds()
		sum.written += float64(u.Written)
		sum.rss = max(sum.rss, float64(u.RSS))
	}
	return sum, nil
}

// ownCPU is the CPU time of this process, which is the client's, in seconds.
func ownCPU() float64 { return cpuOf(syscall.RUSAGE_SELF) }

// threadCPU is that of the thread that calls.
func threadCPU() float64 {
	const thread = 1 // RUSAGE_THREAD
	return cpuOf(thread)
}

func cpuOf(who int) float64 {
	var r syscall.Rusage
	if syscall.Getrusage(who, &r) != nil {
		return 0
	}
	seconds := func(t syscall.Timeval) float64 { return float64(t.Sec) + float64(t.Usec)/1e6 }
	return seconds(r.Utime) + seconds(r.Stime)
}

// machineUsage is how busy the machine was since it started, in seconds of CPU.
type machineUsage struct {
	all    float64 // of all CPUs, idle or not
	others float64 // what neither this program nor its servers and tools have used
}

// machineUse reads /proc/stat. What the machine's host has taken away (steal) counts as used by others, and so does
// what the kernel does by itself, such as writing to the disk.
func machineUse(pids []int) (machineUsage, error) {
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		return machineUsage{}, err
	}
	line, _, _ := strings.Cut(string(stat), "\n")
	var user, nice, system, idle, wait, irq, soft, steal float64 // in ticks of 10 ms
	_, err = fmt.Sscanf(line, "cpu %f %f %f %f %f %f %f %f", &user, &nice, &system, &idle, &wait, &irq, &soft, &steal)
	if err != nil {
		return machineUsage{}, fmt.Errorf("/proc/stat: %w", err)
	}
	servers, err := usageOf(pids)
	if err != nil {
		return machineUsage{}, err
	}
	busy := (user + nice + system + irq + soft + steal) / 100
	ended := cpuOf(syscall.RUSAGE_CHILDREN)
	return machineUsage{all: busy + (idle+wait)/100, others: busy - servers.cpu - ownCPU() - ended}, nil
}

// shareOfOthers is what share of the machine others have used since before, in percent.
func (m machineUsage) shareOfOthers(before machineUsage) float64 {
	return max(0, 100*(m.others-before.others)/(m.all-before.all))
}

// unwrittenBytes is how much of the machine's page cache has yet to reach the disks.
func unwrittenBytes() (bytes float64, _ error) {
	info, err := os.ReadFile("/proc/meminfo")
	for line := range strings.Lines(string(info)) {
		var name string
		var size float64 // in KiB
		if _, err := fmt.Sscan(line, &name, &size); err == nil && (name == "Dirty:" || name == "Writeback:") {
			bytes += size * kib
		}
	}
	return bytes, err
}
