package broker

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/load/growth"
	"github.com/flotilla-log/flotilla/broker/internal/load/hotspots"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// hotspotsAPI has the operations on the load of partitions for front ends.
type hotspotsAPI interface{ hotspots.Operations }

func (b *Broker) openGrowth(context.Context) error {
	b.hotspotsAPI = b.loads
	b.growth = growth.New(b.route, growth.Config{
		Load: b.clusterLoad, Interval: b.loads.Interval(), Grow: b.topics.Grow,
		Queues: b.queues, Modules: b.modules, Records: b.records, Added: b.metrics.PartitionsAdded.Add,
	})
	b.runWhenReady("partition growth", b.growth.Run)
	return nil
}

func (b *Broker) checkGrowth(ctx context.Context, t *metadata.Topic) error {
	return b.modules.CheckGrowth(ctx, t, false)
}

func (b *Broker) checkAutoGrowth(ctx context.Context, t *metadata.Topic) error {
	return b.growth.Check(ctx, t)
}
