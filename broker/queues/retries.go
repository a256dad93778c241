package queues

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// addRetryRules adds the rules by which SQS queues and Pub/Sub subscriptions retry and dead-letter messages.
func addRetryRules(out *queue.Settings, s *metadata.State, topic, group string) {
	if s.Level < feature.RetryRules {
		return
	}
	own := settingsIn(s, topic, group)
	subscribed := own[api.SubscriptionTopic] != ""
	out.LapseBackoff = subscribed && own["queue.backoff.ms"] != "" && out.Backoff > 0
	out.DeadOnReceive = group == "" && s.Catalog.Traits(catalog.Topic(topic)).DeadOnReceive
	if (subscribed || out.DeadOnReceive) && s.Topic(out.DeadLetter) == nil {
		out.Deliveries = 0 // otherwise the messages would be out of their clients' reach, and block their keys
	}
}
