package metrics

import "github.com/flotilla-log/flotilla/broker/api"

// Process is what a broker's process uses, and the most that it can use. A limit is 0 if the use is unknown.
type Process struct {
	// CPUSeconds is the processor time since the start, and CPULimit is in cores.
	CPUSeconds, CPULimit float64
	// MemoryBytes is the resident memory.
	MemoryBytes, MemoryLimit int64
}

// LookAtProcess makes each call of Remember call look.
func (s *Set) LookAtProcess(look func() Process) { s.history.process.Store(&look) }

func (h *history) sampleProcess() Process {
	if look := h.process.Load(); look != nil {
		return (*look)()
	}
	return Process{}
}

// putProcess takes the function that turns a counter into a rate, and puts that.
func (h *history) putProcess(p Process, rate func(seriesKey, float64)) {
	const milli = 1000
	key := func(m api.Measure) seriesKey { return seriesKey{kind: api.ResourceCluster, measure: m} }
	rate(key(api.CPUUsed), p.CPUSeconds*milli)
	h.put(key(api.CPULimit), p.CPULimit*milli)
	h.put(key(api.MemoryUsed), float64(p.MemoryBytes))
	h.put(key(api.MemoryLimit), float64(p.MemoryLimit))
}
