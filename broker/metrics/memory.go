package metrics

import "github.com/prometheus/client_golang/prometheus"

func (s *Set) makeMemory() {
	s.MemoryLimit = prometheus.NewGauge(prometheus.GaugeOpts{
		Namespace: namespace, Name: "memory_limit_bytes", Help: "Memory limit from which buffers are sized; 0: none.",
	})
	s.registry.MustRegister(s.MemoryLimit)
	s.pools()
}
