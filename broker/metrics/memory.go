package metrics

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
)

var (
	memoryBudget = prometheus.NewDesc(namespace+"_memory_budget_bytes",
		"Parts of the memory budget: uncounted by the pools that borrow, their minimums, borrowed by state, borrowed by "+
			"buffers, and free.", []string{"part"}, nil)
	memoryOverload = prometheus.NewDesc(namespace+"_memory_overload_level",
		"1 while the broker pauses clients because it is near its memory limit, and 2 while it disconnects them.", nil, nil)
	memoryDisconnects = prometheus.NewDesc(namespace+"_memory_disconnects_total",
		"Clients that were disconnected because the broker was near its memory limit.", nil, nil)
)

func (s *Set) makeMemory() {
	s.MemoryLimit = prometheus.NewGauge(prometheus.GaugeOpts{
		Namespace: namespace, Name: "memory_limit_bytes", Help: "Memory limit from which buffers are sized; 0: none.",
	})
	s.memory = new(memoryCollector)
	s.registry.MustRegister(s.MemoryLimit, s.memory)
	s.pools()
}

// Memory is how a broker uses its memory limit.
type Memory struct {
	Budget        pool.Division
	OverloadLevel int
	Disconnects   int64
}

// LookAtMemory makes each scrape call look.
func (s *Set) LookAtMemory(look func() Memory) { s.memory.look.Store(&look) }

type memoryCollector struct{ look atomic.Pointer[func() Memory] }

// Describe implements prometheus.Collector.
func (c *memoryCollector) Describe(ch chan<- *prometheus.Desc) { prometheus.DescribeByCollect(c, ch) }

// Collect implements prometheus.Collector.
func (c *memoryCollector) Collect(ch chan<- prometheus.Metric) {
	var m Memory
	if look := c.look.Load(); look != nil {
		m = (*look)()
	}
	parts := map[string]int64{"uncounted": m.Budget.Uncounted, "minimums": m.Budget.Minimums, "state": m.Budget.State,
		"buffers": m.Budget.Buffers, "free": m.Budget.Free}
	for part, bytes := range parts {
		ch <- prometheus.MustNewConstMetric(memoryBudget, prometheus.GaugeValue, float64(bytes), part)
	}
	ch <- prometheus.MustNewConstMetric(memoryOverload, prometheus.GaugeValue, float64(m.OverloadLevel))
	ch <- prometheus.MustNewConstMetric(memoryDisconnects, prometheus.CounterValue, float64(m.Disconnects))
}
