package broker

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/load"
	"github.com/flotilla-log/flotilla/broker/internal/load/monitor"
)

func (b *Broker) openLoad(context.Context) error {
	b.loads = monitor.New(b.route, b.cfg.Seams.LoadInterval)
	b.runWhenReady("load", b.loads.Run)
	return nil
}

// clusterLoad returns what the controller knows of the load, or nil.
func (b *Broker) clusterLoad() *load.Cluster { return b.loads.Cluster() }
