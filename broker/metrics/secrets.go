package metrics

import "github.com/prometheus/client_golang/prometheus"

var storedSecrets = prometheus.NewDesc(prometheus.BuildFQName(namespace, "", "secrets"),
	"Secrets in the metadata that are clear, encrypted, under an old_key, or unreadable for this broker.",
	[]string{"state"}, nil)

// LookAtSecrets registers the metric of stored secrets. For each scrape, look returns their number by state.
func (s *Set) LookAtSecrets(look func() map[string]int) {
	s.registry.MustRegister(secretsCollector{look})
}

type secretsCollector struct{ look func() map[string]int }

// Describe implements prometheus.Collector.
func (secretsCollector) Describe(ch chan<- *prometheus.Desc) { ch <- storedSecrets }

// Collect implements prometheus.Collector.
func (c secretsCollector) Collect(ch chan<- prometheus.Metric) {
	for state, n := range c.look() {
		ch <- prometheus.MustNewConstMetric(storedSecrets, prometheus.GaugeValue, float64(n), state)
	}
}
