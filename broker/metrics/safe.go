package metrics

import (
	"math"
	"strconv"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
)

// The Prometheus client panics when a counter decreases and when a label value is not UTF-8. All metrics of a Set are
// built from the parts in this file, which accept any value.

// safeCounter ignores amounts that are negative or not finite.
type safeCounter struct{ prometheus.Counter }

func (c safeCounter) Add(v float64) {
	if v > 0 && !math.IsInf(v, 1) {
		c.Counter.Add(v)
	}
}

// newSafeCounterVec returns a vector of safeCounters.
func newSafeCounterVec(name, help string, labels []string) *prometheus.CounterVec {
	plain := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	desc := prometheus.V2.NewDesc(name, help, safeLabels(labels), nil)
	return &prometheus.CounterVec{MetricVec: prometheus.NewMetricVec(desc, func(values ...string) prometheus.Metric {
		defer plain.Reset() // it only makes the counters
		return safeCounter{plain.WithLabelValues(values...)}
	})}
}

// safeLabels makes a vector pass each label value through labelValue.
func safeLabels(names []string) (labels prometheus.ConstrainedLabels) {
	for _, name := range names {
		labels = append(labels, prometheus.ConstrainedLabel{Name: name, Constraint: labelValue})
	}
	return labels
}

// labelValue quotes a value that is not UTF-8. Replacing the invalid bytes would give two values the same series.
func labelValue(v string) string {
	if utf8.ValidString(v) {
		return v
	}
	return strconv.Quote(v)
}
