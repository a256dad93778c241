package broker

import (
	"cmp"
	"os"
	"runtime"
	"sync/atomic"

	"github.com/prometheus/procfs"

	"github.com/flotilla-log/flotilla/broker/internal/base/cgroup"
	"github.com/flotilla-log/flotilla/broker/metrics"
)

// brokersInProcess counts the running brokers. Those of a development cluster share one process, and each has an equal
// part of its memory limit.
var brokersInProcess atomic.Int64

// watchProcess adds the CPU and the memory of the process to the history. Call stop when the broker stops.
func (b *Broker) watchProcess() (stop func()) {
	brokersInProcess.Add(1)
	cpuLimit, ownLimit, available := cgroup.CPULimit(os.DirFS("/")), b.plan().Limit, availableMemory()
	b.metrics.LookAtProcess(func() (unknown metrics.Process) {
		self, err := procfs.Self()
		if err != nil {
			return unknown
		}
		stat, err := self.Stat()
		if err != nil {
			return unknown
		}
		return metrics.Process{
			CPUSeconds: stat.CPUTime(), CPULimit: min(float64(runtime.GOMAXPROCS(0)), cpuLimit()),
			MemoryBytes: int64(stat.ResidentMemory()), MemoryLimit: cmp.Or(ownLimit*brokersInProcess.Load(), available),
		}
	})
	return func() { brokersInProcess.Add(-1) }
}

// availableMemory returns the limit of the cgroup in bytes, or else the memory of the machine, or else 0.
func availableMemory() int64 {
	if limit, err := cgroup.MemoryLimit(os.DirFS("/")); err == nil && limit > 0 {
		return limit
	}
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return 0
	}
	info, err := proc.Meminfo()
	if err != nil || info.MemTotalBytes == nil {
		return 0
	}
	return int64(*info.MemTotalBytes)
}
