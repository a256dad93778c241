// Package clientsservice implements the operations of package clients. A request asks each live broker, which filters,
// sorts and limits its own clients, so that the size of an answer does not depend on the number of connections.
//
//	service.go      the service, and the limits of lists
//	calls.go        the messages between brokers
//	connections.go  listing and closing connections
//	producers.go    the producers of a topic
package clientsservice

import (
	"cmp"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/clients"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/broker/route"
)

// listTimeout is how long a list waits for the brokers.
const listTimeout = 2 * time.Second

// Service implements clients.Operations. It has no state and no goroutines.
type Service struct {
	Route   *route.Router
	Metrics *metrics.Set
	// Servers returns this broker's front ends, or none before they have started.
	Servers func() []*server.Server
	// Alive returns the IDs of the live brokers, in order.
	Alive func() []api.BrokerID
}

// Start makes the broker answer the others.
func (s *Service) Start() {
	s.Metrics.IdentifyTopics(func(name string) (id [16]byte) {
		if t := s.Route.Metadata.Latest().Topic(name); t != nil {
			id = t.ID
		}
		return id
	})
	methodList.Handle(s.Route.Peers, route.Coded(s.Route, s.onList))
	methodClose.Handle(s.Route.Peers, route.Coded(s.Route, s.onClose))
	methodProducers.Handle(s.Route.Peers, route.Coded(s.Route, s.onProducers))
}

// limitOf returns the number of items for a request's limit.
func limitOf(requested int) int {
	return min(cmp.Or(max(requested, 0), clients.DefaultLimit), clients.MaxLimit)
}

// firstOf sorts a list, and cuts it to a length.
func firstOf[T any](list []T, n int, compare func(a, b T) int) []T {
	slices.SortFunc(list, compare)
	return list[:min(len(list), n)]
}
