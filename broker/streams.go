package broker

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/streams/reshard"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
)

// streamsAPI has the operations on streams for front ends.
type streamsAPI interface{ shard.Operations }

func (b *Broker) openStreams(context.Context) error {
	e := reshard.New(b.route, reshard.Config{Place: b.topics.PlaceShards, MaxBatchBytes: b.maxBatchBytes,
		Now: b.believedNow, Interval: b.cfg.Seams.StreamInterval, HotRecords: b.cfg.Seams.StreamHotRecords})
	b.streamsAPI = e
	b.runWhenReady("resharding", e.Run)
	return nil
}
