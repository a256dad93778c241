package broker

import (
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/preauth"
)

// watchPools gives the pools that clients share their metrics and warnings. It runs before the listeners accept.
func (b *Broker) watchPools(requests *server.Budget, unauthenticated *preauth.Limiter) {
	pools := []func() pool.Usage{
		requests.Watch("requests", b.log), unauthenticated.Watch("unauthenticated", b.log),
	}
	for _, s := range b.fronts {
		pools = append(pools, s.Watch()...)
	}
	if limit := b.plan().AllConnections; limit > 0 {
		pools = append(pools, server.ShareConnections(slices.Collect(maps.Values(b.fronts)), limit, b.log))
	}
	b.metrics.LookAtPools(func() (all []pool.Usage) {
		for _, usage := range pools {
			all = append(all, usage())
		}
		return all
	})
}
