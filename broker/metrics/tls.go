package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

var (
	certificateExpiry = prometheus.NewDesc(
		prometheus.BuildFQName(namespace, "tls", "certificate_expiry_timestamp_seconds"),
		"When a certificate expires: that of the broker, of its issuer, or of an other_ca in ca.crt. Of several, the "+
			"one that is due first.", []string{"role"}, nil)
	certificateDue = prometheus.NewDesc(prometheus.BuildFQName(namespace, "tls", "certificate_renewal_due"),
		"1 if less than 30 days and less than a quarter of that certificate's lifetime are left.", []string{"role"}, nil)
	refusedFiles = prometheus.NewDesc(prometheus.BuildFQName(namespace, "tls", "refused_files"),
		"Files in --tls-dir that the latest reload refused.", nil, nil)
)

// TLS describes the TLS files of a broker.
type TLS struct {
	Certificates []Certificate
	RefusedFiles int
}

// Certificate is the certificate of a role that is due for renewal first.
type Certificate struct {
	Role         string
	Due, Expires time.Time
}

// LookAtTLS registers the metrics of the TLS files. Each scrape calls look.
func (s *Set) LookAtTLS(look func() TLS) { s.registry.MustRegister(tlsCollector{look}) }

type tlsCollector struct{ look func() TLS }

// Describe implements prometheus.Collector.
func (tlsCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- certificateExpiry
	ch <- certificateDue
	ch <- refusedFiles
}

// Collect implements prometheus.Collector.
func (c tlsCollector) Collect(ch chan<- prometheus.Metric) {
	files := c.look()
	ch <- prometheus.MustNewConstMetric(refusedFiles, prometheus.GaugeValue, float64(files.RefusedFiles))
	for _, cert := range files.Certificates {
		due := 0.0
		if time.Now().After(cert.Due) {
			due = 1
		}
		ch <- prometheus.MustNewConstMetric(certificateDue, prometheus.GaugeValue, due, cert.Role)
		ch <- prometheus.MustNewConstMetric(certificateExpiry, prometheus.GaugeValue, float64(cert.Expires.Unix()), cert.Role)
	}
}
