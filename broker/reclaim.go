package broker

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/storage/reclaim"
)

func (b *Broker) openReclaim(context.Context) error {
	engine := reclaim.New(b.route, reclaim.Config{Replicas: b.replicas, DiskReserve: b.cfg.DiskReserve,
		LowestOffsets: b.groups.LowestOffsets, KeepsHistory: b.modules.KeepsHistory,
		Reclaimed: b.metrics.ReclaimedBytes.Add})
	b.runWhenReady("reclaiming disk space", engine.Run)
	return nil
}
