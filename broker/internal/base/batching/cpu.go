package batching

import (
	"cmp"
	"os"
	"runtime"
	"sync"
	"time"

	"github.com/prometheus/procfs"

	"github.com/flotilla-log/flotilla/broker/internal/base/cgroup"
)

const (
	// sampleEvery is long enough for the kernel's counters, which advance in steps of 10 ms.
	sampleEvery = 400 * time.Millisecond
	// sampleAgeMax is the longest interval whose mean still counts as the current load.
	sampleAgeMax = 2 * time.Second
)

// CPU measures how much of the processor time that this process could use is taken. It reads /proc when it is asked,
// so it costs nothing while no producer is busy. The zero value is ready.
type CPU struct {
	mu   sync.Mutex
	last cpuSample
	load float64
	// limit reads the CPU limit of the cgroup, and procs is what the process could use at the last sample.
	limit func() float64
	procs float64
}

// cpuSample has counters in seconds.
type cpuSample struct {
	at time.Time
	// own is the time of this process. busy and all are those of the processors on which it may run.
	own, busy, all float64
}

// Load returns a share from 0 to 1. It is 0 if the load is unknown, as on systems without /proc.
func (c *CPU) Load() float64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if now.Sub(c.last.at) < sampleEvery {
		return c.load
	}
	next, _ := readCPU(procfs.DefaultMountPoint) // an empty sample gives the load 0
	next.at = now
	c.add(next)
	return c.load
}

// add takes the next sample. GOMAXPROCS follows a container's CPU limit, but Go rounds it up, and to at least 2.
func (c *CPU) add(next cpuSample) {
	if c.limit == nil {
		c.limit = cgroup.CPULimit(os.DirFS("/"))
	}
	c.procs = min(float64(runtime.GOMAXPROCS(0)), c.limit())
	c.load = next.loadSince(c.last, c.procs)
	c.last = next
}

// Processors returns how many CPUs the process could use at the last call of Load. Before that, it is GOMAXPROCS.
func (c *CPU) Processors() float64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return cmp.Or(c.procs, float64(runtime.GOMAXPROCS(0)))
}

// loadSince takes the larger of two shares. Other processes can fill the machine, and this one can fill its limit.
func (s cpuSample) loadSince(before cpuSample, procs float64) float64 {
	elapsed := s.at.Sub(before.at)
	if elapsed > sampleAgeMax || before.all == 0 || s.all <= before.all {
		return 0
	}
	machine := (s.busy - before.busy) / (s.all - before.all)
	process := (s.own - before.own) / elapsed.Seconds() / procs
	return min(max(machine, process), 1)
}

func readCPU(root string) (cpuSample, error) {
	fs, err := procfs.NewFS(root)
	if err != nil {
		return cpuSample{}, err
	}
	self, err := fs.Self()
	if err != nil {
		return cpuSample{}, err
	}
	process, err := self.Stat()
	if err != nil {
		return cpuSample{}, err
	}
	status, err := self.NewStatus()
	if err != nil {
		return cpuSample{}, err
	}
	machine, err := fs.Stat()
	if err != nil {
		return cpuSample{}, err
	}
	s := cpuSample{own: process.CPUTime()}
	for _, id := range status.CpusAllowedList {
		cpu := machine.CPU[int64(id)]
		busy := cpu.User + cpu.System + cpu.IRQ + cpu.SoftIRQ + cpu.Steal
		s.busy += busy
		s.all += busy + cpu.Nice + cpu.Idle + cpu.Iowait // processes of a low priority yield to the broker
	}
	return s, nil
}
