// Package usage copies the controller's view of the brokers' load to every broker, for the status of the cluster and
// the placement of new topics.
package usage

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/controller"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
)

// maxMisses is the number of polls without an answer after which the load is unknown.
const maxMisses = 3

type row struct {
	Broker api.BrokerID
	controller.Usage
}

var methodUsage = calls.Method[struct{}, []row]{
	Number: peercall.LoadUsage, Request: calls.Nothing, Response: calls.ListOf(func(f *calls.Fields, r *row) {
		calls.Int(f, &r.Broker)
		for _, n := range []*int64{&r.BytesIn, &r.BytesOut, &r.DiskUsed, &r.DiskCapacity, &r.DiskLimit} {
			calls.Int(f, n)
		}
		calls.Bool(f, &r.Busy)
		calls.Bool(f, &r.NearlyFull)
		calls.Int(f, &r.DiskMeasured)
	}),
}

// Serve answers the polls of other brokers.
func Serve(r *route.Router, c *controller.Controller) {
	methodUsage.Handle(r.Peers, func(context.Context, struct{}) (rows []row, _ error) {
		for id, u := range c.Usage() {
			rows = append(rows, row{id, u})
		}
		return rows, nil
	})
}

// Cache is one broker's copy. The zero value is empty.
type Cache struct {
	brokers atomic.Pointer[map[api.BrokerID]controller.Usage]
}

// Get returns the brokers whose load is known. Do not modify the map.
func (c *Cache) Get() map[api.BrokerID]controller.Usage {
	if brokers := c.brokers.Load(); brokers != nil {
		return *brokers
	}
	return nil
}

// Run polls the controller until ctx ends.
func (c *Cache) Run(ctx context.Context, r *route.Router, interval time.Duration) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for misses := 1; ; misses++ {
		if brokers := poll(ctx, r); len(brokers) > 0 || misses >= maxMisses {
			c.brokers.Store(&brokers)
			misses = 0
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// poll returns nothing if the controller is out of reach, new, or of a release that measures no load.
func poll(ctx context.Context, r *route.Router) map[api.BrokerID]controller.Usage {
	leader := r.Metadata.Leader()
	if leader == api.NoBroker {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.CallTimeout)
	defer cancel()
	rows, err := methodUsage.Call(ctx, r.Peers, metadata.ServerAddress(leader), struct{}{})
	if err != nil {
		return nil
	}
	brokers := make(map[api.BrokerID]controller.Usage, len(rows))
	for _, row := range rows {
		brokers[row.Broker] = row.Usage
	}
	return brokers
}
