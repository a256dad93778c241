package metrics

import "github.com/prometheus/client_golang/prometheus"

var (
	backlogMessages = readerDesc("backlog_messages",
		"Unacknowledged messages of a queue or subscription. Only the leader of the topic's partition 0 reports them.",
		"topic", "kind", "reader")
	backlogAge = readerDesc("backlog_age_seconds",
		"How long the oldest unacknowledged message of a queue or subscription has been in the log, or 0.",
		"topic", "kind", "reader")
	backlogsOmitted = readerDesc("backlogs_omitted",
		"Queues and subscriptions without backlog metrics, because this broker reports only its 2,000 largest.")
	readerHistories = readerDesc("histories",
		"Readers other than consumer groups whose last hour this broker keeps in memory, 3,000 at most.")
)

func readerDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(prometheus.BuildFQName(namespace, "reader", name), help, labels, nil)
}

// Backlogs has the queues and subscriptions on which a broker reports.
type Backlogs struct {
	Readers []Backlog
	// Omitted counts the others.
	Omitted int64
	// Histories is the result of Set.ReaderHistories.
	Histories int
}

// Backlog is what one queue or subscription has not acknowledged. AgeMs is negative if it is unknown.
type Backlog struct {
	Topic, Kind, Reader string
	Messages, AgeMs     int64
}

// LookAtBacklogs registers the metrics of backlogs. Each scrape calls look, which must not block.
func (s *Set) LookAtBacklogs(look func() Backlogs) { s.registry.MustRegister(backlogCollector(look)) }

type backlogCollector func() Backlogs

// Describe implements prometheus.Collector.
func (backlogCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{backlogMessages, backlogAge, backlogsOmitted, readerHistories} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (look backlogCollector) Collect(ch chan<- prometheus.Metric) {
	e, all := emitter{ch}, look()
	e.gauge(backlogsOmitted, float64(all.Omitted))
	e.gauge(readerHistories, float64(all.Histories))
	for _, b := range all.Readers {
		e.gauge(backlogMessages, float64(b.Messages), b.Topic, b.Kind, b.Reader)
		if b.AgeMs >= 0 {
			e.gauge(backlogAge, float64(b.AgeMs)/1000, b.Topic, b.Kind, b.Reader)
		}
	}
}
