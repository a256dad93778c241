package brokercmd

import (
	"os"
	"runtime/metrics"
	"time"

	"github.com/flotilla-log/flotilla/broker"
)

// socketsShare is the part of the memory limit that is set aside for the kernel's socket buffers.
const socketsShare = 8

// memoryMeter measures the process for one of its brokers, which share it equally.
type memoryMeter struct {
	limit, brokers int64
	readSockets    func() int64
	sockets        int64
	socketsReadAt  time.Time
}

// meter returns a broker.Config.MeasureMemory, or nil without a limit.
func (m *memoryLimit) meter(brokers int64) func() broker.MemoryMeasurement {
	if m.bytes == 0 {
		return nil
	}
	meter := &memoryMeter{limit: int64(m.bytes), brokers: brokers,
		readSockets: broker.CgroupSockets(os.DirFS("/"), int64(m.bytes))}
	return meter.measure
}

func (m *memoryMeter) measure() broker.MemoryMeasurement {
	if time.Since(m.socketsReadAt) >= time.Second { // the kernel sums its statistics for each read
		m.sockets = m.readSockets()
		m.socketsReadAt = time.Now()
	}
	collections := sumMetrics("/gc/cycles/total:gc-cycles")
	live := sumMetrics("/gc/heap/live:bytes", "/memory/classes/heap/stacks:bytes", "/memory/classes/metadata/other:bytes",
		"/memory/classes/metadata/mspan/inuse:bytes", "/memory/classes/other:bytes")
	// Between two collections, a sudden growth shows only in that the runtime exceeds its own limit.
	mapped := sumMetrics("/memory/classes/total:bytes") - sumMetrics("/memory/classes/heap/released:bytes")
	garbage := mapped - max(sumMetrics("/gc/gomemlimit:bytes"), runtimeLimit(m.limit))
	excess := max(garbage, 0) + max(m.sockets-m.limit/socketsShare, 0)
	return broker.MemoryMeasurement{LiveBytes: live / m.brokers, ExcessBytes: excess / m.brokers,
		Collections: uint64(collections)}
}

func sumMetrics(names ...string) (sum int64) {
	samples := make([]metrics.Sample, len(names))
	for i, name := range names {
		samples[i].Name = name
	}
	metrics.Read(samples)
	for _, s := range samples {
		sum += int64(s.Value.Uint64())
	}
	return sum
}
