package broker

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/sessions"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// mqttAPI has the operations of MQTT for its front end.
type mqttAPI interface{ mqtt.Operations }

// openMQTT runs before the replicas open, because one of them may hold the sessions.
func (b *Broker) openMQTT(context.Context) error {
	b.mqtt = sessions.New(sessions.Config{Route: b.route, Log: b.records, Create: b.createMQTTTopic,
		Now: b.cfg.Seams.Now, Believed: b.believedNow, MemoryLimit: b.plan().Limit})
	b.mqttAPI = b.mqtt
	b.metrics.LookAtMQTT(b.mqtt.Usage)
	b.metrics.LookAtPools(b.mqtt.Pools)
	b.closers = append(b.closers, b.mqtt.Close)
	return nil
}

func (b *Broker) createMQTTTopic(ctx context.Context, name string) error {
	req := api.CreateTopicRequest{Name: name, Partitions: 1}
	if name == mqtt.StateTopic {
		req.ReplicationFactor = b.admin.DefaultRF(b.cfg.OffsetsReplicationFactor)
		return b.topics.AllowOffline().CreateInternal(ctx, req, metadata.KindCoordinator)
	}
	_, err := b.topics.AllowOffline().CreateTopic(ctx, req)
	return err
}

func (b *Broker) flushMQTT(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	b.mqtt.Flush(ctx)
}
