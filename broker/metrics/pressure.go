package metrics

import "github.com/prometheus/client_golang/prometheus"

// MemoryPressure registers and returns the gauges of memory pressure. A broker with a memory limit calls it once.
func (s *Set) MemoryPressure() *prometheus.GaugeVec {
	levels := prometheus.NewGaugeVec(prometheus.GaugeOpts{Namespace: namespace, Name: "memory_pressure_level",
		Help: "Highest memory pressure of any tenant in a pool, from 0 to 4. The source is local for this broker, and " +
			"peer for the other replicas of its partitions."}, []string{"pool", "source"})
	s.registry.MustRegister(levels)
	return levels
}
