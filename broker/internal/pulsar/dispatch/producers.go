package dispatch

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
)

type producer struct {
	stats    pulsar.ProducerStats
	admitted <-chan struct{}
}

func (l *leader) AddProducer(stats pulsar.ProducerStats, admitted <-chan struct{}, unload func()) (remove func()) {
	p := &producer{stats, admitted}
	l.producers.Store(p, unload)
	return func() { l.producers.Delete(p) }
}

func (l *leader) listProducers() (list []pulsar.ProducerStats) {
	for key := range l.producers.Range {
		p := key.(*producer)
		select {
		case <-p.admitted:
			stats := p.stats
			stats.Rates = stats.Meter.Read()
			list = append(list, stats)
		default:
		}
	}
	slices.SortFunc(list, func(a, b pulsar.ProducerStats) int { return a.Since.Compare(b.Since) })
	return list
}

func (l *leader) closeProducers() {
	for _, unload := range l.producers.Range {
		unload.(func())()
	}
}
