package reclaim

import (
	"cmp"
	"strconv"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/mq/durable"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// sqsRetention is the default of MessageRetentionPeriod.
const sqsRetention = 4 * 24 * time.Hour

// hasDefaultRetention reports whether a topic is a queue whose acknowledged messages nobody has asked to keep.
func (e *Engine) hasDefaultRetention(s *metadata.State, t *metadata.Topic) bool {
	c := s.TopicConfig(t, e.route.ID)
	if !c.Queue.Enabled || c.Tiering.Enabled || retainsAcked(s, t) || e.cfg.KeepsHistory(s, t) {
		return false
	}
	for _, set := range s.DescribeTopicSettings(t.Settings, int(t.ReplicationFactor), e.route.ID) {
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

// retainsAcked reports whether a Pub/Sub subscription of a topic keeps its acknowledged messages.
func retainsAcked(s *metadata.State, t *metadata.Topic) bool {
	for name := range s.Subscriptions(t.SubscribedAs()) {
		sub, err := catalog.PubSubSubscriptions.Get(s.Catalog.Of(catalog.Group(name)), "")
		if err != nil || sub.Value.RetainAcked != nil && *sub.Value.RetainAcked {
			return true
		}
	}
	return false
}
