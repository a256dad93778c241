package broker

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/load/growth"
	"github.com/flotilla-log/flotilla/broker/internal/load/hotspots"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// hotspotsAPI has the operations on the load of partitions for front ends.
type hotspotsAPI interface{ hotspots.Operations }

func (b *Broker) openGrowth(context.Context) error {
	b.hotspotsAPI = b.loads
	b.growth = growth.New(b.route, growth.Config{
		Load: b.clusterLoad, Interval: b.loads.Interval(), Grow: b.topics.Grow, CheckQueue: b.checkQueueGrowth,
		Queues: b.queues, Pulsar: b.pulsarAPI, Records: b.records, Added: b.metrics.PartitionsAdded.Add,
	})
	b.runWhenReady("partition growth", b.growth.Run)
	return nil
}

func (b *Broker) checkAutoGrowth(ctx context.Context, t *metadata.Topic) error {
	return b.growth.Check(ctx, t)
}

func (b *Broker) isPulsarTopic(t *metadata.Topic) bool {
	own, _ := admin.TopicKind(b.node.Latest().Catalog.Of(catalog.Topic(t.Name)))
	return own
}
