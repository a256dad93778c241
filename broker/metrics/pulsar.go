package metrics

import "github.com/prometheus/client_golang/prometheus"

// LookAtPulsar registers the metrics of Pulsar's subscriptions. Each scrape calls the functions.
func (s *Set) LookAtPulsar(trackedBytes, pageWrites func() float64) {
	s.registry.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{Namespace: namespace, Name: "pulsar_tracked_bytes",
			Help: "Estimated memory of the unacknowledged and scheduled entries of Pulsar subscriptions."}, trackedBytes),
		prometheus.NewCounterFunc(prometheus.CounterOpts{Namespace: namespace, Name: "pulsar_page_writes_total",
			Help: "Times that scheduled Pulsar messages were evicted from memory or loaded from the log."}, pageWrites))
}
