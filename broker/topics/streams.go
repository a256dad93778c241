package topics

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/controller"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// PlaceShards chooses the brokers of more partitions of a stream. A minority of them may be offline.
func (ts *Topics) PlaceShards(ctx context.Context, t *metadata.Topic, count int32) ([][]api.BrokerID, error) {
	if ts.cfg.CheckGrowth != nil {
		if err := ts.cfg.CheckGrowth(ctx, t); err != nil {
			return nil, err
		}
	}
	if err := ts.route.Metadata.Latest().AdmitPartitions(t.Name, int(count)); err != nil {
		return nil, err
	}
	return controller.Place(ts.cfg.View(), t, count, t.ReplicationFactor)
}
