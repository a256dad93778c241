package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// LookAtProcessorShares registers how long each tenant, by name, has been throttled. look is called for each scrape.
func (s *Set) LookAtProcessorShares(look func() map[string]time.Duration) {
	s.registry.MustRegister(processorShareCollector(look))
}

var tenantThrottled = tenantDesc("cpu_throttled_seconds_total",
	"Time during which this broker throttled a tenant to leave processor time for others.")

type processorShareCollector func() map[string]time.Duration

// Describe implements prometheus.Collector.
func (processorShareCollector) Describe(ch chan<- *prometheus.Desc) { ch <- tenantThrottled }

// Collect implements prometheus.Collector.
func (look processorShareCollector) Collect(ch chan<- prometheus.Metric) {
	for name, d := range look() {
		ch <- prometheus.MustNewConstMetric(tenantThrottled, prometheus.CounterValue, d.Seconds(), name)
	}
}
