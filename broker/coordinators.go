package broker

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/service"
)

// createCoordinators makes the topic that consumer groups and transactions are coordinated in.
func (b *Broker) createCoordinators(ctx context.Context) error {
	return b.topics.CreateInternal(ctx, api.CreateTopicRequest{
		Name: coordinators.Topic, Partitions: b.cfg.OffsetsPartitions,
		ReplicationFactor: b.internalReplicationFactor(),
	}, metadata.KindCoordinator)
}

func (b *Broker) internalReplicationFactor() int16 {
	return b.admin.DefaultRF(b.cfg.OffsetsReplicationFactor)
}

// newService makes what runs on a partition: a queue, the service of a module, or the coordinators.
func (b *Broker) newService(h *replicas.Replica, kind metadata.Kind) (service.Service, error) {
	if kind != metadata.KindCoordinator {
		q := b.queues.NewService(h)
		b.modules.AttachCompanion(q)
		return q, nil
	}
	if s := b.modules.NewService(h); s != nil {
		return s, nil
	}
	groups, err := b.groups.NewCoordinator(h)
	if err != nil {
		return nil, err
	}
	transactions, err := b.transactions.NewCoordinator(h)
	if err != nil {
		return nil, err
	}
	return coordinators.Join(groups, transactions), nil
}

// newProducerID is InitProducer for transactional IDs.
func (b *Broker) newProducerID(ctx context.Context) (int64, error) {
	id, err := b.InitProducer(ctx)
	return id.ID, err
}
