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

// LookAtPulsarPolicies registers the counters of what Pulsar's policies remove. Each scrape calls the functions.
func (s *Set) LookAtPulsarPolicies(messages, subscriptions func() float64) {
	s.registry.MustRegister(
		prometheus.NewCounterFunc(prometheus.CounterOpts{Namespace: namespace, Name: "pulsar_expired_messages_total",
			Help: "Messages that a Pulsar TTL or backlog quota has acknowledged, once for each subscription."}, messages),
		prometheus.NewCounterFunc(prometheus.CounterOpts{Namespace: namespace, Name: "pulsar_expired_subscriptions_total",
			Help: "Pulsar subscriptions deleted for having no consumer, once for each partition."}, subscriptions))
}
