package broker

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/mq/durable"
	"github.com/flotilla-log/flotilla/broker/internal/mq/retention"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/storage/reclaim"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// sqsRetention is the default of MessageRetentionPeriod.
const sqsRetention = 4 * 24 * time.Hour

func (b *Broker) openReclaim(context.Context) error {
	engine := reclaim.New(b.route, reclaim.Config{Replicas: b.replicas, DiskReserve: b.cfg.DiskReserve,
		LowestOffsets: b.groups.LowestOffsets, DefaultRetention: b.hasDefaultRetention,
		Reclaimed: b.metrics.ReclaimedBytes.Add})
	b.runWhenReady("reclaiming disk space", engine.Run)
	return nil
}

// hasDefaultRetention reports whether a topic is a queue whose acknowledged messages nobody has asked to keep.
func (b *Broker) hasDefaultRetention(s *metadata.State, t *metadata.Topic) bool {
	c := s.TopicConfig(t, b.cfg.ID)
	if !c.Queue.Enabled || hasHistoryReaders(s, t, c) || retention.ByPolicy(s, t) {
		return false
	}
	for _, set := range s.DescribeTopicSettings(t.Settings, int(t.ReplicationFactor), b.cfg.ID) {
		switch set.Key {
		case "retention.ms", "retention.bytes", "cleanup.policy":
			if set.Source != api.SourceDefault && !isProtocolDefault(s, t, set) {
				return false
			}
		}
	}
	return true
}

// isProtocolDefault recognizes the retention that AMQP and SQS give to their queues. SQS derives it from the lifetime
// of messages that are not deleted.
func isProtocolDefault(s *metadata.State, t *metadata.Topic, set api.TopicSetting) bool {
	if set.Key != "retention.ms" {
		return set.Source == api.SourceTopic && set.Value == durable.TopicSettings(0)[set.Key]
	}
	sqs, _ := catalog.SQSQueues.Get(s.Catalog.Of(catalog.Topic(t.Name)), "")
	lifetime := cmp.Or(s.Catalog.Traits(catalog.Topic(t.Name)).DropAfter, sqsRetention)
	return sqs.Value.CreatedUnix != nil && set.Value == strconv.FormatInt(lifetime.Milliseconds(), 10)
}

// hasHistoryReaders reports whether a topic has a feature that reads old records without a position in the partition.
func hasHistoryReaders(s *metadata.State, t *metadata.Topic, c metadata.TopicConfig) bool {
	for name := range s.Subscriptions(t.SubscribedAs()) {
		sub, err := catalog.PubSubSubscriptions.Get(s.Catalog.Of(catalog.Group(name)), "")
		if err != nil || sub.Value.RetainAcked != nil && *sub.Value.RetainAcked {
			return true
		}
	}
	servesMQTT := t.MQTTFilters() != nil || tenancy.Local(t.Name) == mqtt.DefaultTopic
	return servesMQTT || c.KeyIndex || c.Tiering.Enabled
}
