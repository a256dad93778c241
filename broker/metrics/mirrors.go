package metrics

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-log/flotilla/broker/internal/mirror"
)

var (
	mirrorSync     = mirrorDesc("sync_failing", "1 if the last copy of topics, settings and group offsets failed.")
	mirrorLag      = mirrorDesc("lag_seconds", "Largest lag of the mirrored partitions led by this broker.")
	mirrorRecords  = mirrorDesc("lag_records", "Offsets that the partitions led by this broker have yet to copy.")
	mirrorRetrying = mirrorDesc("retrying_partitions", "Partitions whose last attempt to copy failed.")
	mirrorStopped  = mirrorDesc("stopped_partitions", "Partitions that need an operator, with one's reason.", "reason")
)

func mirrorDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(prometheus.BuildFQName(namespace, "mirror", name), help, append(labels, "mirror"), nil)
}

// LookAtMirrors registers the metrics of mirrors. For each scrape, look returns the partitions that this broker leads,
// and failing the outcome of each mirror's last sync.
func (s *Set) LookAtMirrors(look func() []mirror.PartitionStatus, failing func() map[string]bool) {
	s.registry.MustRegister(mirrorCollector{look, failing})
}

type mirrorCollector struct {
	look    func() []mirror.PartitionStatus
	failing func() map[string]bool
}

// Describe implements prometheus.Collector.
func (mirrorCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{mirrorSync, mirrorLag, mirrorRecords, mirrorRetrying, mirrorStopped} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c mirrorCollector) Collect(ch chan<- prometheus.Metric) {
	links := map[string]mirror.Summary{}
	for _, p := range c.look() {
		s := links[p.Link]
		s.Add(p)
		links[p.Link] = s
	}
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	one := map[bool]float64{true: 1}
	for name, failing := range c.failing() {
		gauge(mirrorSync, one[failing], name)
	}
	for name, s := range links {
		gauge(mirrorLag, s.Lag.Seconds(), name)
		gauge(mirrorRecords, float64(s.LagRecords), name)
		gauge(mirrorRetrying, float64(s.Retrying.Count), name)
		gauge(mirrorStopped, float64(s.Stopped.Count), strings.ToValidUTF8(s.Stopped.Reason, "?"), name)
	}
}
