package broker

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/dispatch"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/service"
)

// createCoordinators makes the topic that consumer groups and transactions are coordinated in.
func (b *Broker) createCoordinators(ctx context.Context) error {
	return b.topics.CreateInternal(ctx, api.CreateTopicRequest{
		Name: coordinators.Topic, Partitions: b.cfg.OffsetsPartitions,
		ReplicationFactor: b.admin.DefaultRF(b.cfg.OffsetsReplicationFactor),
	}, metadata.KindCoordinator)
}

// newService makes what runs on a partition: a queue, a registry, or the coordinators.
func (b *Broker) newService(h *replicas.Replica, kind metadata.Kind) (service.Service, error) {
	if kind != metadata.KindCoordinator {
		q := b.queues.NewService(h)
		q.Attach(dispatch.NewCompanion())
		return q, nil
	}
	if h.TP.Topic == mq.RegistryTopic {
		return b.newRegistry(h), nil
	}
	if h.TP.Topic == schemas.Topic {
		return b.schemas.NewService(h), nil
	}
	if h.TP.Topic == mqtt.StateTopic {
		return b.mqtt.NewService(h), nil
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
