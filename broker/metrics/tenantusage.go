package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Tenant is a broker's view of a tenant. Limits and Usage cover the cluster, and the counters cover this broker.
type Tenant struct {
	Name                              string
	Limits, Usage                     tenancy.Limits
	ProducedBytes, FetchedBytes       int64
	RefusedWrites, RefusedConnections int64
}

// LookAtTenants registers the metrics of tenants. look is called for each scrape.
func (s *Set) LookAtTenants(look func() []Tenant) { s.registry.MustRegister(tenantCollector(look)) }

func tenantDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(prometheus.BuildFQName(namespace, "tenant", name), help, append(labels, "tenant"), nil)
}

var (
	tenantUsage    = tenantDesc("usage", "A tenant's usage across the cluster.", "resource")
	tenantLimit    = tenantDesc("limit", "A tenant's limit across the cluster, or 0.", "resource")
	tenantProduced = tenantDesc("produced_bytes_total", "Bytes that a tenant sent to this broker.")
	tenantFetched  = tenantDesc("fetched_bytes_total", "Bytes that a tenant read from this broker.")
	tenantRefused  = tenantDesc("refused_total", "Writes and connections refused at a tenant's limit.", "resource")
)

type tenantCollector func() []Tenant

// Describe implements prometheus.Collector.
func (tenantCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{tenantUsage, tenantLimit, tenantProduced, tenantFetched, tenantRefused} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (look tenantCollector) Collect(ch chan<- prometheus.Metric) {
	for _, t := range look() {
		add := func(d *prometheus.Desc, kind prometheus.ValueType, value int64, labels ...string) {
			ch <- prometheus.MustNewConstMetric(d, kind, float64(value), append(labels, t.Name)...)
		}
		for d, v := range map[*prometheus.Desc]tenancy.Limits{tenantUsage: t.Usage, tenantLimit: t.Limits} {
			add(d, prometheus.GaugeValue, v.Partitions, "partitions")
			add(d, prometheus.GaugeValue, v.StoredBytes, "stored_bytes")
			add(d, prometheus.GaugeValue, v.Connections, "connections")
			add(d, prometheus.GaugeValue, v.ProduceBytesPerSecond, "produce_bytes_per_second")
			add(d, prometheus.GaugeValue, v.FetchBytesPerSecond, "fetch_bytes_per_second")
		}
		add(tenantProduced, prometheus.CounterValue, t.ProducedBytes)
		add(tenantFetched, prometheus.CounterValue, t.FetchedBytes)
		add(tenantRefused, prometheus.CounterValue, t.RefusedWrites, "stored_bytes")
		add(tenantRefused, prometheus.CounterValue, t.RefusedConnections, "connections")
	}
}
