package broker

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/tiering"
)

// openTiering precedes the replicas, which read through it.
func (b *Broker) openTiering(context.Context) error {
	if b.objects == nil {
		return nil
	}
	every := b.cfg.Seams.RetentionEvery
	b.tiering = tiering.New(tiering.Config{
		Store: b.backups.Borrowing(b.objects), CheckEvict: b.fence.CheckEvict,
		ClusterID: b.identity.ClusterID, Led: b.ledPartitions,
		Referenced: b.backups.Referenced,
		CacheBytes: b.plan().RemoteCache, Every: min(every, time.Second), Grace: 10 * every,
		Logger: b.log.Named("tiering"), Panics: b.panics,
	})
	return nil
}

// startTiering follows the replicas, so that tiering closes first and no read waits for the store during a shutdown.
func (b *Broker) startTiering(context.Context) error {
	if b.tiering != nil {
		b.tiering.Start()
		b.closers = append(b.closers, b.tiering.Close)
	}
	return nil
}

func (b *Broker) ledPartitions() (led []tiering.Partition) {
	for _, h := range b.replicas.All() {
		if r := h.Open(); r != nil && r.IsLeader() {
			topic, _ := h.Assigned()
			led = append(led, tiering.Partition{TopicPartition: h.TP, TopicID: topic.ID, Replica: r})
		}
	}
	return led
}
