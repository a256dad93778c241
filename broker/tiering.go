package broker

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/tiering"
	"github.com/flotilla-log/flotilla/partition/transport"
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

// keptBefore protects the objects that lost brokers have uploaded and the survivor does not know. They may be the only
// copy of their records. They stay until retention is resumed, and those of a recreated partition stay for good.
func (b *Broker) keptBefore(group transport.GroupID) uint64 {
	s := b.node.Latest()
	p := s.PartitionOf(group)
	switch {
	case p == nil || p.Forced == nil:
		return 0
	case s.Topic(p.Topic).PausedByRecovery:
		return p.Forced.Term
	}
	return p.RecreatedTerm
}

func (b *Broker) ledPartitions() (led []tiering.Partition) {
	for _, h := range b.replicas.All() {
		if r := h.Open(); r != nil && r.IsLeader() {
			topic, _ := h.Assigned()
			led = append(led, tiering.Partition{TopicPartition: h.TP, TopicID: topic.ID, Replica: r,
				KeptBefore: func() uint64 { return b.keptBefore(h.Group) }})
		}
	}
	return led
}
