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

// LookAtPulsarTransactions registers the gauges of Pulsar's transactions. Each scrape calls the functions.
func (s *Set) LookAtPulsarTransactions(pendingRanges, pendingRatio, bytes, inDoubt func() float64) {
	gauge := func(value func() float64, name, help string) {
		s.registry.MustRegister(
			prometheus.NewGaugeFunc(prometheus.GaugeOpts{Namespace: namespace, Name: name, Help: help}, value))
	}
	gauge(pendingRatio, "pulsar_pending_ack_limit_ratio",
		"Highest use of the limit on pending Pulsar acknowledgements by one user in one partition.")
	gauge(pendingRanges, "pulsar_pending_ack_ranges",
		"Ranges that open Pulsar transactions have acknowledged in the partitions that this broker leads.")
	gauge(bytes, "pulsar_transaction_bytes",
		"Estimated memory of pending Pulsar acknowledgements and of transactions in doubt, at their leaders.")
	gauge(inDoubt, "pulsar_transactions_in_doubt",
		"Pulsar transactions that have a send with an unknown outcome, once for each partition.")
}
