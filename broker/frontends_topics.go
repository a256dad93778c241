package broker

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// limitsBatches implements server.Host.LimitsBatches.
func (b *Broker) limitsBatches(topicID [16]byte) bool {
	name, _ := b.TopicName(topicID)
	s := b.route.Metadata.Latest()
	t := s.Topic(name)
	_, byBroker := s.BrokerValue(b.route.ID, "message.max.bytes")
	return t == nil || byBroker || t.Settings["max.message.bytes"] != "" || t.Config().Queue.Enabled
}

// followTopics implements server.Host.FollowTopics.
func (b *Broker) followTopics(ctx context.Context, changed func(topics []string, permissions bool)) {
	old := b.route.Metadata.Latest()
	changed(nil, true)
	for {
		next := b.route.Metadata.Changed()
		s := b.route.Metadata.Latest()
		var topics []string
		for before, after := range s.ChangedTopics(old) {
			if after == nil {
				topics = append(topics, before.Name)
			} else if before == nil || before.ID != after.ID || len(before.Partitions) != len(after.Partitions) {
				topics = append(topics, after.Name)
			}
		}
		permissions := s.ACLRevision != old.ACLRevision || s.TenantRevision != old.TenantRevision
		if permissions || len(topics) > 0 {
			changed(topics, permissions)
		}
		old = s
		select {
		case <-next:
		case <-ctx.Done():
			return
		}
	}
}

// topicTraits implements server.Host.TopicTraits.
func (b *Broker) topicTraits(topicID [16]byte) server.TopicTraits {
	name, _ := b.TopicName(topicID)
	s := b.route.Metadata.Latest()
	t := s.Topic(name)
	if t == nil {
		return server.TopicTraits{}
	}
	c := s.TopicConfig(t, b.route.ID)
	return server.TopicTraits{CompactsOnly: c.Compacts && !c.Deletes, LogAppendTime: c.LogAppendTime,
		Tiered: c.Tiering.Enabled}
}

// renewsLocks implements server.Host.RenewsLocks.
func (b *Broker) renewsLocks(group string) bool {
	return b.route.Metadata.Latest().GroupValue(group, b.route.ID, metadata.ShareRenew) == "true"
}
