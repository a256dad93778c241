// Package readersmodule implements readers.Operations, the gauges of backlogs and their history. It stores nothing.
//
//	module.go  the sources, and the answers that a module owes the broker
//	list.go    how the lists of all sources become one
//	alter.go   how an action finds its reader
//	groups.go  consumer groups, and the members of share groups
//	queues.go  queues and their subscriptions
//	tables.go  Iceberg tables in the directory and the gauges
//	survey.go  how a broker asks the leaders of partitions for backlogs
//	leader.go  how a leader answers
//	gauges.go  the backlogs in the metrics
//	history.go, watches.go  the last hour of each reader
//	directory.go            the readers of many topics at once
//	figures.go              one figure of many queues, by which a list is sorted
//	stops.go, concerns.go   why a reader gets no messages, and which readers need attention
//	stalls.go, deaths.go    the readers that make no progress, and why messages are dead letters
//	trace.go                where one message is, with *_trace.go, transactions.go and deadletters.go
package readersmodule

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
)

// Module implements module.Module.
type Module struct {
	module.NoReaders // it only asks the sources

	host    *module.Host
	survey  *survey
	service *Service
	gauges  *gauges
	history *recorder
}

// New returns the module.
func New() *Module { return &Module{} }

// Open lists the sources. Queues come first, because they keep the positions of readers that others list too.
func (m *Module) Open(h *module.Host) {
	m.host = h
	m.survey = &survey{route: h.Route, cursors: h.Modules.Cursors}
	core := []module.ReaderSource{queueSource{h, m.survey}, groupSource{h.Groups}}
	m.service = &Service{host: h, route: h.Route, survey: m.survey, tracing: make(chan struct{}, tracesAtOnce),
		sources: append(core, h.Modules.ReaderSources()...)}
	m.gauges = &gauges{survey: m.survey, service: m.service, router: h.Modules.DeadLetterRouter, metrics: h.Metrics,
		wanted: make(chan struct{}, 1)}
	h.Metrics.LookAtBacklogs(m.gauges.look)
	m.history = &recorder{route: h.Route, metrics: h.Metrics, gauges: m.gauges,
		watches: &watches{service: m.service, surveyed: m.gauges.covers}}
	h.Metrics.LookAtReaders(m.history.look)
}

// Start begins to answer other brokers, and to measure backlogs.
func (m *Module) Start() {
	m.survey.serve()
	m.history.serve()
	methodStalls.Handle(m.host.Route.Peers, route.Coded(m.host.Route, m.gauges.onStalls))
	m.service.serveTraces()
	m.host.RunWhenReady("backlog gauges", m.gauges.run)
	m.host.RunWhenReady("watched readers", m.history.watches.run)
}

// Flush does nothing, because clients wait for each action.
func (*Module) Flush(context.Context) {}

// Stop does nothing, because the broker ends the loops of the gauges and the watches.
func (*Module) Stop() {}

// Close does nothing, because the module holds no resources.
func (*Module) Close() {}

// Operations returns readers.Operations.
func (m *Module) Operations() any { return m.service }

// State is empty. A pause is a setting in the metadata, and each source keeps its own positions.
func (*Module) State() module.State { return module.State{} }

// CheckCut accepts every cut, because a pause fits any position.
func (*Module) CheckCut(_, _ *metadata.State) error { return nil }

// AdaptCopy keeps the settings, so the copy of a paused queue is paused.
func (*Module) AdaptCopy(module.Copy) {}

// Copier is nil, because the module keeps its state in settings.
func (*Module) Copier() module.Copier { return nil }

// Unmirrored lists nothing, because mirrors copy the settings of topics and subscriptions.
func (*Module) Unmirrored(context.Context, []*metadata.Topic) ([]module.Item, error) { return nil, nil }

// CheckTenantDeletion accepts every deletion, because the module has no state.
func (*Module) CheckTenantDeletion(context.Context, tenancy.Key) error { return nil }

// CheckGrowth accepts added partitions, to which a pause applies as well.
func (*Module) CheckGrowth(context.Context, *metadata.Topic, bool) error { return nil }

// Inherits is false, because the module has no subscriptions of its own.
func (*Module) Inherits(*metadata.Topic) bool { return false }

// FinishGrowth has nothing to copy.
func (*Module) FinishGrowth(context.Context, *metadata.Topic) error { return nil }

// KeepsHistory is false, because a reset goes back only as far as the log does.
func (*Module) KeepsHistory(*metadata.State, *metadata.Topic) bool { return false }

// Status is empty, because the module has no budget.
func (*Module) Status() module.Status { return module.Status{} }
