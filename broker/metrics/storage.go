package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Storage is a broker's view of the object store.
type Storage struct {
	RemoteBytes, BacklogBytes int64
	Failing, Fenced           bool
	LastBackupMs              int64
	BackupEvery               time.Duration
}

// LookAtStorage registers the metrics of tiered storage and backups. look is called for each scrape.
func (s *Set) LookAtStorage(look func() Storage) { s.registry.MustRegister(storageCollector(look)) }

type storageCollector func() Storage

// Describe implements prometheus.Collector.
func (storageCollector) Describe(ch chan<- *prometheus.Desc) {
	prometheus.DescribeByCollect(storageCollector(func() Storage { return Storage{} }), ch)
}

// Collect implements prometheus.Collector.
func (look storageCollector) Collect(ch chan<- prometheus.Metric) {
	gauge := func(name, help string, value float64) {
		d := prometheus.NewDesc(prometheus.BuildFQName(namespace, "", name), help, nil, nil)
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value)
	}
	s, one := look(), map[bool]float64{true: 1}
	gauge("tiered_remote_bytes", "Bytes in the object store, of partitions led by this broker.", float64(s.RemoteBytes))
	gauge("tiered_backlog_bytes", "Bytes waiting for upload, of partitions led by this broker.", float64(s.BacklogBytes))
	gauge("object_store_failing", "1 if the last upload, ownership check or scheduled backup failed.", one[s.Failing])
	gauge("object_store_fenced", "1 if the owner object is missing or belongs to a copy of the cluster.", one[s.Fenced])
	gauge("backup_last_timestamp_seconds", "Time of the cluster's newest backup, or 0.", float64(s.LastBackupMs)/1000)
	gauge("backup_interval_seconds", "Interval of scheduled backups, or 0.", s.BackupEvery.Seconds())
}
