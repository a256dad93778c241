package dispatch

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
)

func (l *leader) AddProducer(p pulsar.ProducerStats, unload func()) (remove func()) {
	l.producers.Store(&p, unload)
	return func() { l.producers.Delete(&p) }
}

func (l *leader) listProducers() (list []pulsar.ProducerStats) {
	for p := range l.producers.Range {
		list = append(list, *p.(*pulsar.ProducerStats))
	}
	slices.SortFunc(list, func(a, b pulsar.ProducerStats) int { return a.Since.Compare(b.Since) })
	return list
}

func (l *leader) closeProducers() {
	for _, unload := range l.producers.Range {
		unload.(func())()
	}
}
